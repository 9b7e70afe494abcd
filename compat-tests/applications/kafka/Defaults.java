// Java applications whose clients have their default settings. They run while a broker fails.
//
// A producer numbers the records of each partition of `orders`, which a classic group, a consumer group and a share group
// read. It also feeds two Kafka Streams applications that count words exactly once.
//
// Arguments: bootstrap servers, state directory. Each line on stdin is answered, once all applications work, with their
// longest waits since the previous line. The end of stdin is answered with a summary. The exit status is 1 as soon as an
// application ends, or anything is lost or counted twice.

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.atomic.*;
import java.util.stream.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.RebalanceInProgressException;
import org.apache.kafka.common.serialization.*;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsConfig;

public class Defaults {
    static final String ORDERS = "orders";
    static final int PARTITIONS = 3;
    static final Duration PAUSE = Duration.ofMillis(250);

    static final Traffic.Activity writes = new Traffic.Activity("producer", PARTITIONS);
    // The number of records that each partition of each input topic has been sent.
    static final AtomicInteger sent = new AtomicInteger();
    static volatile boolean isEnding;
    static String servers;

    // An application that reads what the producer writes.
    abstract static class Application {
        final Traffic.Activity activity;

        Application(String name) {
            activity = new Traffic.Activity(name, PARTITIONS);
        }

        abstract void run() throws Exception;

        abstract boolean hasProcessed(int partition, int count);
    }

    public static void main(String[] args) {
        servers = args[0];
        Traffic.orExit(() -> run(args[1]));
        Runtime.getRuntime().halt(0);
    }

    static void run(String stateDirectory) throws Exception {
        List<Application> applications = List.of(new Group("classic"), new Group("consumer"), new ShareGroup(),
            new Counter("Streams", "exposed", stateDirectory), new Counter("Streams on other leaders", "spared", stateDirectory));
        var activities = Stream.concat(Stream.of(writes), applications.stream().map(it -> it.activity)).toList();
        Thread producer = Traffic.start(Defaults::produce);
        applications.forEach(application -> Traffic.start(application::run));

        var input = new BufferedReader(new InputStreamReader(System.in));
        do {
            Traffic.waitFor(activities);
            System.out.println(activities.stream().map(Traffic.Activity::takeLongest).collect(Collectors.joining(", ")));
        } while (input.readLine() != null);

        isEnding = true;
        producer.join();
        for (Application application : applications) {
            Traffic.until(application.activity.name + " has processed all records",
                () -> IntStream.range(0, PARTITIONS).allMatch(n -> application.hasProcessed(n, sent.get())));
        }
        checkStored();
        System.out.println(sent.get() * PARTITIONS + " records");
    }

    static void produce() throws Exception {
        try (var producer = new KafkaProducer<>(settings(Map.of()), new StringSerializer(), new StringSerializer())) {
            for (; !isEnding; Thread.sleep(PAUSE.toMillis())) {
                int number = sent.getAndIncrement();
                for (int n = 0; n < PARTITIONS; n++) {
                    producer.send(new ProducerRecord<>(ORDERS, n, null, "" + number), Defaults::acknowledged);
                    producer.send(new ProducerRecord<>("exposed-lines", n, null, "" + n), Defaults::acknowledged);
                    producer.send(new ProducerRecord<>("spared-lines", n, null, "" + n), Defaults::acknowledged);
                }
            }
        }
    }

    static void acknowledged(RecordMetadata stored, Exception error) {
        Traffic.orExit(() -> {
            if (error != null) throw error;
            if (stored.topic().equals(ORDERS)) writes.succeeded(stored.partition());
        });
    }

    // The only member of a group. It starts at the end of each partition, and commits after each poll.
    static class Group extends Application {
        final String protocol;
        final AtomicIntegerArray committed = new AtomicIntegerArray(PARTITIONS);

        Group(String protocol) {
            super(protocol + " group");
            this.protocol = protocol;
        }

        void run() {
            var settings = settings(Map.of("group.id", protocol, "group.protocol", protocol));
            var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
            consumer.subscribe(List.of(ORDERS));
            int[] next = new int[PARTITIONS];
            while (true) {
                var records = consumer.poll(PAUSE);
                for (var record : records) {
                    int n = record.partition(), number = Integer.parseInt(record.value());
                    Traffic.check(number >= committed.get(n), activity.name + " has lost its commit, and read " + record);
                    Traffic.check(committed.get(n) == 0 || number <= next[n], activity.name + " has skipped to " + record);
                    next[n] = number + 1;
                }
                if (records.isEmpty()) continue;
                try {
                    consumer.commitSync();
                } catch (CommitFailedException | RebalanceInProgressException rejoining) {
                    System.err.println(rejoining);
                    continue;
                }
                for (TopicPartition partition : records.partitions()) {
                    committed.set(partition.partition(), next[partition.partition()]);
                    activity.succeeded(partition.partition());
                }
            }
        }

        boolean hasProcessed(int partition, int count) {
            return committed.get(partition) == count;
        }
    }

    // The only member of a share group. It starts at the end of each partition. Its next poll accepts what it has read.
    static class ShareGroup extends Application {
        final List<BitSet> processed = Stream.generate(BitSet::new).limit(PARTITIONS).toList();

        ShareGroup() {
            super("share group");
        }

        void run() {
            var settings = settings(Map.of("group.id", "share"));
            var consumer = new KafkaShareConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
            List<BitSet> confirmed = Stream.generate(BitSet::new).limit(PARTITIONS).toList();
            consumer.setAcknowledgementCommitCallback((offsets, error) -> {
                if (error != null) return;
                offsets.forEach((partition, accepted) -> {
                    accepted.forEach(offset -> confirmed.get(partition.partition()).set(offset.intValue()));
                    activity.succeeded(partition.partition());
                });
            });
            consumer.subscribe(List.of(ORDERS));
            while (true) {
                for (var record : consumer.poll(PAUSE)) {
                    boolean hasReturned = confirmed.get(record.partition()).get((int) record.offset());
                    Traffic.check(!hasReturned, "the share group has lost its acknowledgement of " + record);
                    process(record);
                }
            }
        }

        synchronized void process(ConsumerRecord<String, String> record) {
            processed.get(record.partition()).set(Integer.parseInt(record.value()));
        }

        synchronized boolean hasProcessed(int partition, int count) {
            BitSet numbers = processed.get(partition);
            return numbers.nextClearBit(numbers.nextSetBit(0)) == count;
        }
    }

    // Counts the words of `ID-lines`, where each partition repeats its own number, and checks the output in `ID-counts`.
    static class Counter extends Application {
        final String id, stateDirectory;
        final AtomicIntegerArray counts = new AtomicIntegerArray(PARTITIONS);

        Counter(String name, String id, String stateDirectory) {
            super(name);
            this.id = id;
            // Two instances of Kafka Streams that create the same directory at once can fail.
            this.stateDirectory = stateDirectory + "-" + id;
        }

        void run() {
            var settings = settings(Map.of("application.id", id, "state.dir", stateDirectory,
                "processing.guarantee", StreamsConfig.EXACTLY_ONCE_V2,
                "default.key.serde", Serdes.StringSerde.class, "default.value.serde", Serdes.StringSerde.class));
            var streams = new KafkaStreams(WordCount.topology(id + "-lines", id + "-counts"), new StreamsConfig(settings));
            streams.setStateListener((state, before) -> Traffic.orExit(
                () -> Traffic.check(state != KafkaStreams.State.PENDING_ERROR, activity.name + " has shut down")));
            streams.start();

            var output = observer(id + "-counts");
            while (true) {
                for (var record : output.poll(PAUSE)) {
                    int word = Integer.parseInt(record.key()), expected = counts.incrementAndGet(word);
                    Traffic.check(record.value().equals("" + expected), "expected the count " + expected + ", but read " + record);
                    activity.succeeded(word);
                }
            }
        }

        boolean hasProcessed(int partition, int count) {
            return counts.get(partition) == count;
        }
    }

    // Checks that each partition of `orders` has every number once, in order.
    static void checkStored() throws Exception {
        var consumer = observer(ORDERS);
        int[] next = new int[PARTITIONS];
        Traffic.until("all of " + ORDERS + " is read", () -> {
            for (var record : consumer.poll(PAUSE)) {
                int expected = next[record.partition()]++;
                Traffic.check(record.value().equals("" + expected), "expected record " + expected + ", but read " + record);
            }
            return Arrays.stream(next).allMatch(count -> count == sent.get());
        });
    }

    // Returns a consumer of a whole topic. It is no application: its short timeout keeps its own waits out of theirs.
    static KafkaConsumer<String, String> observer(String topic) {
        var settings = settings(Map.of("isolation.level", "read_committed", "auto.offset.reset", "earliest", "request.timeout.ms", 3000));
        var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
        consumer.assign(IntStream.range(0, PARTITIONS).mapToObj(n -> new TopicPartition(topic, n)).toList());
        return consumer;
    }

    static Map<String, Object> settings(Map<String, Object> more) {
        Map<String, Object> settings = new HashMap<>(more);
        settings.put("bootstrap.servers", servers);
        return settings;
    }
}
