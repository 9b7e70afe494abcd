// Twenty members of a share group work on two partitions while jobs are produced. They reject every 50th job, release
// every 7th once, and accept the others.
//
// Arguments: bootstrap servers, seconds of production. The exit status is 1 unless every job was processed, the group's
// lag is 0, no job returned after its acknowledgement was confirmed, and the dead letter queue has the rejected jobs
// and no others.

import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeSet;
import java.util.concurrent.Callable;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicInteger;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.ListShareGroupOffsetsSpec;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

public class Workers {
    static final String TOPIC = "jobs";
    static final String DEAD_LETTERS = "dlq.jobs";
    static final String GROUP = "workers";
    static final Duration PATIENCE = Duration.ofMinutes(5);

    static final Set<Integer> processed = ConcurrentHashMap.newKeySet();
    // The delivery count with which each job's acknowledgement was confirmed.
    static final Map<Integer, Short> confirmed = new ConcurrentHashMap<>();
    static final AtomicInteger repeated = new AtomicInteger();
    static final List<Future<?>> workers = new ArrayList<>();
    static volatile boolean stop;

    public static void main(String[] args) {
        try (Admin admin = Admin.create(Map.of("bootstrap.servers", args[0]))) {
            prepare(admin);
            var threads = Executors.newCachedThreadPool();
            for (int n = 0; n < 20; n++) workers.add(threads.submit(() -> work(args[0])));
            int jobs = produce(args[0], Integer.parseInt(args[1]));
            until("every job is processed", () -> processed.size() == jobs);
            until("the lag is 0", () -> hasNoLag(admin));
            stop = true;
            for (Future<?> worker : workers) worker.get();
            int letters = checkDeadLetters(args[0], jobs);
            System.out.println(jobs + " jobs, " + repeated + " processed again, " + letters + " dead letters");
        } catch (Throwable error) {
            error.printStackTrace();
            System.exit(1);
        }
        System.exit(0);
    }

    static void prepare(Admin admin) throws Exception {
        var letters = new NewTopic(DEAD_LETTERS, 1, (short) 3).configs(Map.of("errors.deadletterqueue.group.enable", "true"));
        admin.createTopics(List.of(new NewTopic(TOPIC, 2, (short) 3), letters)).all().get();
        Map<String, String> configs = Map.of(
            "share.auto.offset.reset", "earliest", "share.delivery.count.limit", "10", "share.record.lock.duration.ms", "15000",
            "errors.deadletterqueue.topic.name", DEAD_LETTERS, "errors.deadletterqueue.copy.record.enable", "true");
        List<AlterConfigOp> changes = new ArrayList<>();
        configs.forEach((key, value) -> changes.add(new AlterConfigOp(new ConfigEntry(key, value), AlterConfigOp.OpType.SET)));
        admin.incrementalAlterConfigs(Map.of(new ConfigResource(ConfigResource.Type.GROUP, GROUP), changes)).all().get();
    }

    static int produce(String servers, int seconds) throws Exception {
        Map<String, Object> settings = Map.of("bootstrap.servers", servers, "delivery.timeout.ms", 300_000);
        List<Future<?>> sent = new ArrayList<>();
        try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
            for (long end = System.nanoTime() + seconds * 1_000_000_000L; System.nanoTime() < end; Thread.sleep(50)) {
                int partition = sent.size() / 25 % 2;
                for (int n = 0; n < 25; n++) sent.add(producer.send(new ProducerRecord<>(TOPIC, partition, null, "" + sent.size())));
            }
            for (Future<?> record : sent) record.get();
        }
        return sent.size();
    }

    static void work(String servers) {
        Map<String, Object> settings = Map.of("bootstrap.servers", servers, "group.id", GROUP, "max.poll.records", 10,
            "share.acknowledgement.mode", "explicit", "share.acquire.mode", "record_limit");
        try (var member = new KafkaShareConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            member.subscribe(List.of(TOPIC));
            while (!stop) {
                List<ConsumerRecord<String, String>> finished = new ArrayList<>();
                for (ConsumerRecord<String, String> record : member.poll(Duration.ofMillis(500))) {
                    int job = Integer.parseInt(record.value());
                    short deliveries = record.deliveryCount().orElseThrow();
                    // A delivery with a lower count may have been on its way since before the confirmation.
                    check(deliveries <= confirmed.getOrDefault(job, Short.MAX_VALUE), "job " + job + " has returned");
                    if (job % 7 == 0 && deliveries == 1) {
                        member.acknowledge(record, AcknowledgeType.RELEASE);
                        continue;
                    }
                    member.acknowledge(record, job % 50 == 0 ? AcknowledgeType.REJECT : AcknowledgeType.ACCEPT);
                    finished.add(record);
                    if (!processed.add(job)) repeated.incrementAndGet();
                }
                member.commitSync().forEach((partition, error) -> {
                    for (ConsumerRecord<String, String> record : finished) {
                        if (error.isEmpty() && record.partition() == partition.partition()) {
                            short deliveries = record.deliveryCount().orElseThrow();
                            confirmed.merge(Integer.parseInt(record.value()), deliveries, (a, b) -> a > b ? a : b);
                        }
                    }
                });
            }
        }
    }

    static boolean hasNoLag(Admin admin) throws InterruptedException {
        try {
            var offsets = admin.listShareGroupOffsets(Map.of(GROUP, new ListShareGroupOffsetsSpec())).partitionsToOffsetInfo(GROUP).get();
            return offsets.size() == 2 && offsets.values().stream().allMatch(it -> it != null && it.lag().equals(Optional.of(0L)));
        } catch (ExecutionException brokerIsDown) {
            return false;
        }
    }

    // A job may be there twice, if a broker died between writing its letter and storing that it has.
    static int checkDeadLetters(String servers, int jobs) throws Exception {
        Set<Integer> rejected = new TreeSet<>();
        for (int job = 0; job < jobs; job += 50) rejected.add(job);
        List<Integer> letters = new ArrayList<>();
        Map<String, Object> settings = Map.of("bootstrap.servers", servers, "auto.offset.reset", "earliest");
        try (var reader = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            reader.assign(List.of(new TopicPartition(DEAD_LETTERS, 0)));
            until("the dead letter queue has all rejected jobs", () -> {
                reader.poll(Duration.ofMillis(500)).forEach(record -> letters.add(Integer.parseInt(record.value())));
                return letters.containsAll(rejected);
            });
        }
        check(rejected.containsAll(letters), "the dead letter queue has jobs that were not rejected: " + letters);
        return letters.size();
    }

    static void until(String what, Callable<Boolean> condition) throws Exception {
        for (long end = System.nanoTime() + PATIENCE.toNanos(); !condition.call(); Thread.sleep(200)) {
            for (Future<?> worker : workers) if (worker.isDone()) worker.get();
            check(System.nanoTime() < end, "timed out waiting until " + what + "; " + processed.size() + " jobs are processed");
        }
    }

    static void check(boolean condition, String message) {
        if (!condition) throw new AssertionError(message);
    }
}
