// Applications that move from a cluster to its mirror.
//
// Producers with each codec take turns at numbering the records of `orders`, and at overwriting the keys of `latest`. A
// transactional producer numbers those of `payments`, between aborted ones. Kafka Streams counts the orders exactly once.
//
// Argument: a directory for state. Each line on stdin has a command and the bootstrap servers, and is answered with a
// line. The exit status is 1 as soon as anything is lost, repeated or reordered.

import java.nio.file.*;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.stream.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.*;
import org.apache.kafka.streams.*;
import org.apache.kafka.streams.kstream.Materialized;

public class Moving {
    static final List<String> CODECS = List.of("none", "gzip", "snappy", "lz4", "zstd");
    static final int PARTITIONS = 2, KEYS = 7, BATCH = 5, PATIENCE_MS = 240_000;
    static final Duration PAUSE = Duration.ofMillis(100);

    // The number of records in each partition of `orders`, and of committed ones in each of `payments`.
    static final AtomicInteger sent = new AtomicInteger();
    static final AtomicInteger counted = new AtomicInteger();
    static final Map<String, String> latest = new HashMap<>();
    static final int[] read = new int[PARTITIONS];
    static volatile boolean isProducing;
    static String servers;
    static Thread producing;
    static KafkaStreams streams;

    public static void main(String[] args) throws Exception {
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> {
            error.printStackTrace();
            Runtime.getRuntime().halt(1);
        });
        for (var input = new Scanner(System.in); input.hasNext(); System.out.println(sent)) {
            String command = input.next();
            servers = input.next();
            switch (command) {
                case "start" -> start(Files.createTempDirectory(Path.of(args[0]), "state"));
                case "advance" -> advance();
                case "read" -> readAsGroup(sent.get() - 2);
                case "leave" -> leave();
                case "finish" -> finish();
                case "resume" -> readAsGroup(sent.get());
                case "verify" -> verify();
                default -> throw new IllegalArgumentException(command);
            }
        }
    }

    // The state directory is new, so Streams restores its counts from the changelog.
    static void start(Path state) throws Exception {
        isProducing = true;
        producing = new Thread(Moving::produce);
        producing.start();
        Properties config = settings(Map.of("application.id", "counter", "state.dir", state.toString(),
            "processing.guarantee", "exactly_once_v2", "commit.interval.ms", 300, "statestore.cache.max.bytes", 0,
            "default.key.serde", Serdes.StringSerde.class, "default.value.serde", Serdes.StringSerde.class,
            "producer.transaction.timeout.ms", PATIENCE_MS, "producer.max.block.ms", PATIENCE_MS));
        // The purges overtake a mirror whose broker is killed.
        config.put("repartition.purge.interval.ms", 300);
        var builder = new StreamsBuilder();
        builder.<String, String>stream("orders")
            .groupBy((key, number) -> "" + Integer.parseInt(number) % KEYS)
            .count(Materialized.as(Materialized.StoreType.IN_MEMORY))
            .toStream()
            .peek((key, count) -> counted.incrementAndGet())
            .mapValues(String::valueOf)
            .to("counts");
        streams = new KafkaStreams(builder.build(), config);
        streams.setStateListener((now, before) -> {
            if (now == KafkaStreams.State.ERROR) Runtime.getRuntime().halt(1);
        });
        streams.start();
        advance();
    }

    // Waits until each codec has been used, and Streams has got on.
    static void advance() throws Exception {
        int goal = sent.get() + BATCH * (CODECS.size() + 1);
        until("the producers get on", () -> sent.get() >= goal);
        int before = counted.get();
        until("Streams gets on", () -> counted.get() > before);
    }

    // Stops Streams first, so that it has orders left to count.
    static void leave() throws Exception {
        streams.close();
        int before = sent.get();
        until("the producers get on", () -> sent.get() > before + BATCH);
        isProducing = false;
        producing.join();
    }

    static void finish() throws Exception {
        isProducing = false;
        producing.join();
        until("all orders are counted", () -> stored("counts").size() >= PARTITIONS * sent.get());
        streams.close();
        readAsGroup(sent.get() - 2);
    }

    static void produce() {
        var producers = CODECS.stream().map(codec -> producer(Map.of("compression.type", codec))).toList();
        try (var payer = producer(Map.of("transactional.id", "payer", "transaction.timeout.ms", PATIENCE_MS))) {
            payer.initTransactions();
            for (int round = 0; isProducing; round++, sent.addAndGet(BATCH), Thread.sleep(PAUSE.toMillis())) {
                var producer = producers.get(round % producers.size());
                sendNumbers(producer, "orders", sent.get());
                String key = "" + round % KEYS, value = round % 4 == 0 ? null : "" + sent;
                producer.send(new ProducerRecord<>("latest", key, value)).get();
                latest.compute(key, (same, old) -> value);
                if (round % 3 == 0) {
                    payer.beginTransaction();
                    sendNumbers(payer, "payments", -BATCH);
                    payer.abortTransaction();
                }
                payer.beginTransaction();
                sendNumbers(payer, "payments", sent.get());
                payer.commitTransaction();
            }
        } catch (InterruptedException | ExecutionException error) {
            throw new AssertionError(error);
        }
        producers.forEach(KafkaProducer::close);
    }

    static void sendNumbers(Producer<String, String> producer, String topic, int first)
        throws InterruptedException, ExecutionException {
        List<Future<RecordMetadata>> results = new ArrayList<>();
        for (int n = 0; n < BATCH * PARTITIONS; n++) {
            results.add(producer.send(new ProducerRecord<>(topic, n % PARTITIONS, null, "" + (first + n / PARTITIONS))));
        }
        for (var result : results) result.get();
    }

    // A new member must go on exactly where the last one has committed.
    static void readAsGroup(int end) throws Exception {
        try (var consumer = consumer(Map.of("group.id", "java"))) {
            consumer.subscribe(List.of("payments"));
            Map<TopicPartition, OffsetAndMetadata> offsets = new HashMap<>();
            until("the group has read " + end + " payments", () -> {
                for (var record : consumer.poll(PAUSE)) {
                    int n = record.partition();
                    if (read[n] == end) continue;
                    check(record.value().equals("" + read[n]), "expected payment " + read[n]++ + ", but read " + record);
                    offsets.put(new TopicPartition("payments", n), new OffsetAndMetadata(record.offset() + 1, record.leaderEpoch(), ""));
                }
                return Arrays.stream(read).allMatch(it -> it == end);
            });
            consumer.commitSync(offsets);
        }
    }

    static void verify() throws Exception {
        for (String topic : List.of("orders", "payments")) {
            var records = stored(topic);
            IntStream.range(0, PARTITIONS).forEach(n ->
                checkNumbers(topic + "-" + n, records.stream().filter(it -> it.partition() == n), 0, sent.get()));
        }
        var counts = stored("counts");
        IntStream.range(0, KEYS).forEach(key -> {
            int orders = PARTITIONS * ((sent.get() - key + KEYS - 1) / KEYS);
            checkNumbers("the count of " + key, counts.stream().filter(it -> it.key().equals("" + key)), 1, orders + 1);
        });
        Map<String, String> found = new HashMap<>();
        stored("latest").forEach(record -> found.compute(record.key(), (same, old) -> record.value()));
        check(found.equals(latest), "the latest values are " + found + ", not " + latest);
    }

    static void checkNumbers(String what, Stream<ConsumerRecord<String, String>> records, int first, int end) {
        var found = records.map(it -> Integer.valueOf(it.value())).toList();
        check(found.equals(IntStream.range(first, end).boxed().toList()), what + " should run up to " + (end - 1) + ": " + found);
    }

    // Returns the committed records.
    static List<ConsumerRecord<String, String>> stored(String topic) throws Exception {
        try (var consumer = consumer(Map.of())) {
            consumer.assign(IntStream.range(0, PARTITIONS).mapToObj(n -> new TopicPartition(topic, n)).toList());
            var ends = consumer.endOffsets(consumer.assignment());
            List<ConsumerRecord<String, String>> records = new ArrayList<>();
            until("the consumer is at " + ends, () -> {
                consumer.poll(PAUSE).forEach(records::add);
                return ends.keySet().stream().allMatch(it -> consumer.position(it) >= ends.get(it));
            });
            return records;
        }
    }

    static Properties settings(Map<String, Object> more) {
        Properties settings = new Properties();
        settings.put("bootstrap.servers", servers);
        settings.putAll(more);
        return settings;
    }

    static KafkaProducer<String, String> producer(Map<String, Object> more) {
        Properties settings = settings(more);
        settings.putAll(Map.of("delivery.timeout.ms", PATIENCE_MS, "max.block.ms", PATIENCE_MS));
        return new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
    }

    static KafkaConsumer<String, String> consumer(Map<String, Object> more) {
        Properties settings = settings(more);
        settings.putAll(Map.of("enable.auto.commit", false, "auto.offset.reset", "earliest", "isolation.level", "read_committed",
            "default.api.timeout.ms", PATIENCE_MS, "fetch.max.wait.ms", 100));
        return new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
    }

    static void until(String what, Callable<Boolean> condition) throws Exception {
        for (long start = System.nanoTime(); !condition.call(); Thread.sleep(PAUSE.toMillis())) {
            check(System.nanoTime() - start < PATIENCE_MS * 1_000_000L, "timed out waiting until " + what);
        }
    }

    static void check(boolean condition, String message) {
        if (!condition) throw new AssertionError(message);
    }
}
