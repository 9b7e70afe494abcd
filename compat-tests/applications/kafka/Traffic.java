// The clients of a cluster that is being migrated. They log in with SCRAM, and have only the rights that ACLs give them.
//
// An idempotent producer numbers the records of each partition of `orders`. A transactional application copies them to
// `copies`, and aborts every fifth transaction. One group reads each topic, and expects the numbers in order.
//
// Arguments: the administrator's client properties, the group protocol of the reader of `copies`. Each line on stdin ends
// a step, and is answered with the clients' longest waits in it. The end of stdin is answered with a summary. The exit
// status is 1 as soon as anything is lost, duplicated, reordered or wrongly permitted.

import java.io.BufferedReader;
import java.io.FileReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import java.util.concurrent.atomic.*;
import java.util.stream.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.acl.*;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.errors.*;
import org.apache.kafka.common.resource.*;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

public class Traffic {
    static final String ORDERS = "orders", COPIES = "copies", SLOW = "slow", VISITS = "visits";
    static final int PARTITIONS = 3;
    static final int PATIENCE_MS = 300_000;
    static final Duration PAUSE = Duration.ofMillis(100);

    static final Properties common = new Properties();
    static final Activity writes = new Activity("writes", PARTITIONS), reads = new Activity("reads", PARTITIONS),
        commits = new Activity("offset commits", 1), transactions = new Activity("transactions", 1),
        changes = new Activity("metadata changes", 1);
    static final List<Activity> activities = List.of(writes, reads, commits, transactions, changes);
    static final AtomicInteger committed = new AtomicInteger(), failed = new AtomicInteger(), reread = new AtomicInteger();
    // The consumers and the copier restart after each step, and so resume at their committed offsets.
    static final AtomicInteger restarts = new AtomicInteger();
    static volatile int step;
    static volatile boolean isEnding;
    static Admin admin;

    interface Work {
        void run() throws Exception;
    }

    // Something that clients do all the time, in one or more lanes, and the longest time between two successes of a lane.
    static class Activity {
        final String name;
        final long[] last;
        long longest;

        Activity(String name, int lanes) {
            this.name = name;
            last = new long[lanes];
            Arrays.fill(last, System.nanoTime());
        }

        synchronized void succeeded(int lane) {
            longest = Math.max(longest, System.nanoTime() - last[lane]);
            last[lane] = System.nanoTime();
        }

        synchronized boolean hasSucceededSince(long time) {
            return Arrays.stream(last).allMatch(it -> it - time > 0);
        }

        synchronized String takeLongest() {
            String text = String.format(Locale.ROOT, "%s %.1f s", name, longest / 1e9);
            longest = 0;
            return text;
        }
    }

    public static void main(String[] args) {
        orExit(() -> run(args[0], args[1]));
        Runtime.getRuntime().halt(0);
    }

    static void run(String file, String protocol) throws Exception {
        common.load(new FileReader(file));
        admin = Admin.create(settings("admin", Map.of("default.api.timeout.ms", PATIENCE_MS)));
        prepare();
        var readers = List.of(new Reader(ORDERS, "classic"), new Reader(COPIES, protocol));
        var sent = new AtomicInteger();
        Thread producer = start(() -> produce(sent));
        readers.forEach(reader -> start(reader::run));
        start(Traffic::copy);
        start(Traffic::changeMetadata);
        var slow = producer("app", Map.of("transactional.id", "app-slow", "transaction.timeout.ms", 900_000));
        slow.initTransactions();

        var input = new BufferedReader(new InputStreamReader(System.in));
        String answer = "ready";
        while (true) {
            // This transaction stays open for the whole step.
            slow.beginTransaction();
            for (int n = 0; n < PARTITIONS; n++) slow.send(new ProducerRecord<>(SLOW, n, null, "" + step)).get();
            leaveState();
            waitFor(activities);
            activities.forEach(Activity::takeLongest);
            System.out.println(answer);
            if (input.readLine() == null) break;
            waitFor(activities);
            answer = activities.stream().map(Activity::takeLongest).collect(Collectors.joining(", "));
            if (step % 3 == 2) slow.abortTransaction();
            else slow.commitTransaction();
            checkState(step);
            step++;
            until("the consumers have restarted", () -> restarts.get() == 3 * (step + 1));
        }
        slow.abortTransaction();
        isEnding = true;
        producer.join();
        for (Reader reader : readers) until("all of " + reader.topic + " is read", () -> reader.hasCommitted(sent.get()));
        checkStored(ORDERS, IntStream.range(0, sent.get()));
        checkStored(COPIES, IntStream.range(0, sent.get()));
        checkStored(SLOW, IntStream.range(0, step).filter(it -> it % 3 != 2));
        for (int earlier = 0; earlier < step; earlier++) checkState(earlier);
        System.out.println(sent.get() * PARTITIONS + " records, copied in " + committed + " transactions: none lost, duplicated "
            + "or reordered, and no offset lost; " + failed + " transactions failed, " + reread + " records were read again");
    }

    static void prepare() throws Exception {
        var topics = Stream.of(ORDERS, COPIES, SLOW, VISITS).map(name -> new NewTopic(name, PARTITIONS, (short) 3));
        admin.createTopics(topics.toList()).all().get();
        List<AclBinding> acls = new ArrayList<>();
        for (String topic : List.of(ORDERS, COPIES, SLOW)) {
            acls.add(allow("app", ResourceType.TOPIC, topic, AclOperation.READ));
            acls.add(allow("app", ResourceType.TOPIC, topic, AclOperation.WRITE));
        }
        acls.add(allow("app", ResourceType.GROUP, "app-", AclOperation.READ));
        acls.add(allow("app", ResourceType.TRANSACTIONAL_ID, "app-", AclOperation.WRITE));
        for (AclOperation operation : List.of(AclOperation.DESCRIBE, AclOperation.DESCRIBE_CONFIGS)) {
            acls.add(allow("observer", ResourceType.CLUSTER, "kafka-cluster", operation));
            acls.add(allow("observer", ResourceType.TOPIC, "*", operation));
        }
        admin.createAcls(acls).all().get();
        addUser("observer");
        addUser("app");
        // Brokers apply the metadata in order, so one that knows the last user knows the ACLs too.
        addVisitor("first");
    }

    static AclBinding allow(String user, ResourceType type, String name, AclOperation operation) {
        var pattern = new ResourcePattern(type, name, name.endsWith("-") ? PatternType.PREFIXED : PatternType.LITERAL);
        return new AclBinding(pattern, new AccessControlEntry("User:" + user, "*", operation, AclPermissionType.ALLOW));
    }

    static void addUser(String user) throws Exception {
        var credential = new ScramCredentialInfo(ScramMechanism.SCRAM_SHA_512, 4096);
        admin.alterUserScramCredentials(List.of(new UserScramCredentialUpsertion(user, credential, "secret"))).all().get();
    }

    // Adds a user who may write to `visits` and only describe `orders`, and waits until all leaders know that.
    static void addVisitor(String user) throws Exception {
        admin.createAcls(List.of(allow(user, ResourceType.TOPIC, VISITS, AclOperation.WRITE),
            allow(user, ResourceType.TOPIC, ORDERS, AclOperation.DESCRIBE))).all().get();
        addUser(user);
        until(user + " may write", () -> {
            try (var visitor = producer(user, Map.of("enable.idempotence", false))) {
                for (int n = 0; n < PARTITIONS; n++) visitor.send(new ProducerRecord<>(VISITS, n, null, user)).get();
                return true;
            } catch (ExecutionException | AuthenticationException | AuthorizationException notYet) {
                System.err.println(notYet);
                return false;
            }
        });
    }

    // Stores what only this step writes: a user, ACLs, a topic with a config, and the offset of an idle group.
    static void leaveState() throws Exception {
        String name = "step-" + step;
        var topic = new NewTopic(name, 1, (short) 3).configs(Map.of("retention.bytes", "" + (1_000_000 + step)));
        admin.createTopics(List.of(topic)).all().get();
        addVisitor(name);
        admin.alterConsumerGroupOffsets(name, Map.of(new TopicPartition(ORDERS, 0), new OffsetAndMetadata(step))).all().get();
    }

    static void checkState(int of) throws Exception {
        String name = "step-" + of;
        var offset = admin.listConsumerGroupOffsets(name).partitionsToOffsetAndMetadata().get().get(new TopicPartition(ORDERS, 0));
        check(offset != null && offset.offset() == of, "the group " + name + " has the offset " + offset);
        var topic = new ConfigResource(ConfigResource.Type.TOPIC, name);
        String bytes = admin.describeConfigs(List.of(topic)).all().get().get(topic).get("retention.bytes").value();
        check(bytes.equals("" + (1_000_000 + of)), "the topic " + name + " has retention.bytes=" + bytes);
        try (var visitor = producer(name, Map.of("enable.idempotence", false))) {
            for (int n = 0; n < PARTITIONS; n++) {
                visitor.send(new ProducerRecord<>(VISITS, n, null, name)).get();
                try {
                    visitor.send(new ProducerRecord<>(ORDERS, n, null, name)).get();
                    check(false, name + " could write to " + ORDERS + "-" + n);
                } catch (ExecutionException refusal) {
                    if (!(refusal.getCause() instanceof TopicAuthorizationException)) throw refusal;
                }
            }
        }
    }

    static void produce(AtomicInteger sent) throws Exception {
        try (var producer = producer("app", Map.of("enable.idempotence", true))) {
            for (; !isEnding; Thread.sleep(PAUSE.toMillis())) {
                int number = sent.getAndIncrement();
                for (int n = 0; n < PARTITIONS; n++) {
                    producer.send(new ProducerRecord<>(ORDERS, n, null, "" + number), (stored, error) -> orExit(() -> {
                        if (error != null) throw error;
                        // The response to a repeated batch may lack the offset.
                        check(!stored.hasOffset() || stored.offset() == number, "record " + number + " is at " + stored);
                        writes.succeeded(stored.partition());
                    }));
                }
            }
        }
    }

    // The only member of a group. With each offset, it commits the number of the record that it expects there.
    static class Reader implements ConsumerRebalanceListener {
        final String topic, protocol;
        final int[] next = new int[PARTITIONS];
        final AtomicIntegerArray acknowledged = new AtomicIntegerArray(PARTITIONS);
        KafkaConsumer<String, String> consumer;

        Reader(String topic, String protocol) {
            this.topic = topic;
            this.protocol = protocol;
        }

        void run() throws Exception {
            for (int life = 0; ; life++) {
                consumer = consumer(Map.of("group.id", "app-" + topic, "group.protocol", protocol));
                consumer.subscribe(List.of(topic), this);
                while (!readAndCommit()) {}
                restarts.incrementAndGet();
                while (step == life) readAndCommit();
                consumer.close();
            }
        }

        boolean readAndCommit() {
            Map<TopicPartition, OffsetAndMetadata> offsets = new HashMap<>();
            for (var record : consumer.poll(PAUSE)) {
                int n = record.partition();
                check(record.value().equals("" + next[n]), "expected record " + next[n] + ", but read " + record);
                offsets.put(new TopicPartition(topic, n), new OffsetAndMetadata(record.offset() + 1, "" + ++next[n]));
                if (topic.equals(ORDERS)) reads.succeeded(n);
            }
            if (offsets.isEmpty()) return false;
            try {
                consumer.commitSync(offsets);
            } catch (CommitFailedException | RebalanceInProgressException rejoining) {
                System.err.println(rejoining);
                return false;
            }
            offsets.forEach((partition, it) -> acknowledged.set(partition.partition(), Integer.parseInt(it.metadata())));
            if (topic.equals(ORDERS)) commits.succeeded(0);
            return true;
        }

        boolean hasCommitted(int count) {
            return IntStream.range(0, PARTITIONS).allMatch(n -> acknowledged.get(n) == count);
        }

        public void onPartitionsAssigned(Collection<TopicPartition> partitions) {
            var offsets = consumer.committed(Set.copyOf(partitions));
            for (TopicPartition partition : partitions) {
                int n = partition.partition();
                int stored = offsets.get(partition) == null ? 0 : Integer.parseInt(offsets.get(partition).metadata());
                orExit(() -> check(acknowledged.get(n) <= stored && stored <= next[n],
                    partition + " resumes at record " + stored + " after a commit of " + acknowledged.get(n)));
                reread.addAndGet(next[n] - stored);
                next[n] = stored;
            }
        }

        public void onPartitionsRevoked(Collection<TopicPartition> partitions) {}
    }

    static void copy() throws Exception {
        for (int announced = -1, count = 0; ; ) {
            int life = step;
            try (var producer = producer("app", Map.of("transactional.id", "app-copier"));
                var consumer = consumer(Map.of("group.id", "app-copier"))) {
                producer.initTransactions();
                consumer.subscribe(List.of(ORDERS));
                for (; step == life; Thread.sleep(PAUSE.toMillis())) {
                    var records = consumer.poll(PAUSE);
                    if (records.isEmpty()) continue;
                    producer.beginTransaction();
                    Map<TopicPartition, OffsetAndMetadata> offsets = new HashMap<>();
                    for (var record : records) {
                        producer.send(new ProducerRecord<>(COPIES, record.partition(), null, record.value()));
                        offsets.put(new TopicPartition(ORDERS, record.partition()), new OffsetAndMetadata(record.offset() + 1));
                    }
                    producer.sendOffsetsToTransaction(offsets, consumer.groupMetadata());
                    if (++count % 5 == 0) {
                        producer.flush();
                        producer.abortTransaction();
                        var stored = consumer.committed(offsets.keySet());
                        offsets.keySet().forEach(it -> consumer.seek(it, stored.get(it) == null ? 0 : stored.get(it).offset()));
                    } else {
                        producer.commitTransaction();
                        committed.incrementAndGet();
                    }
                    transactions.succeeded(0);
                    if (announced < life) restarts.incrementAndGet();
                    announced = life;
                }
            } catch (AuthenticationException | AuthorizationException refusal) {
                throw refusal;
            } catch (KafkaException error) {
                error.printStackTrace();
                failed.incrementAndGet();
            }
        }
    }

    static void changeMetadata() throws Exception {
        var topic = new ConfigResource(ConfigResource.Type.TOPIC, VISITS);
        var options = new AlterConfigsOptions().timeoutMs(PATIENCE_MS);
        for (long bytes = 1_000_000; ; bytes++, Thread.sleep(2 * PAUSE.toMillis())) {
            var change = new AlterConfigOp(new ConfigEntry("retention.bytes", "" + bytes), AlterConfigOp.OpType.SET);
            try {
                admin.incrementalAlterConfigs(Map.of(topic, List.of(change)), options).all().get();
                changes.succeeded(0);
            } catch (ExecutionException error) {
                if (!(error.getCause() instanceof RetriableException)) throw error;
            }
        }
    }

    // Checks that each partition has exactly these committed records.
    static void checkStored(String topic, IntStream numbers) throws Exception {
        List<String> expected = numbers.mapToObj(it -> "" + it).toList();
        try (var consumer = consumer(Map.of())) {
            for (int n = 0; n < PARTITIONS; n++) {
                var partition = new TopicPartition(topic, n);
                long end = admin.listOffsets(Map.of(partition, OffsetSpec.latest())).partitionResult(partition).get().offset();
                List<String> found = new ArrayList<>();
                consumer.assign(List.of(partition));
                until(partition + " is read to offset " + end, () -> {
                    consumer.poll(PAUSE).forEach(record -> found.add(record.value()));
                    return consumer.position(partition) >= end;
                });
                check(found.equals(expected), partition + " should have " + expected.size() + " records in order: " + found);
            }
        }
    }

    // Waits for two rounds of successes, because the first may answer requests from before the call.
    static void waitFor(List<Activity> activities) throws Exception {
        for (int round = 0; round < 2; round++) {
            long now = System.nanoTime();
            for (Activity activity : activities) until(activity.name + " succeed", () -> activity.hasSucceededSince(now));
        }
    }

    static Properties settings(String user, Map<String, Object> more) {
        Properties settings = new Properties();
        settings.putAll(common);
        settings.put("sasl.jaas.config", common.getProperty("sasl.jaas.config").replace("admin", user));
        settings.putAll(more);
        return settings;
    }

    static KafkaProducer<String, String> producer(String user, Map<String, Object> more) {
        Properties settings = settings(user, more);
        settings.putAll(Map.of("delivery.timeout.ms", PATIENCE_MS, "max.block.ms", PATIENCE_MS));
        return new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
    }

    static KafkaConsumer<String, String> consumer(Map<String, Object> more) {
        Properties settings = settings("app", more);
        settings.putAll(Map.of("enable.auto.commit", false, "auto.offset.reset", "earliest", "isolation.level", "read_committed",
            "default.api.timeout.ms", PATIENCE_MS));
        return new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
    }

    static Thread start(Work work) {
        Thread thread = new Thread(() -> orExit(work));
        thread.start();
        return thread;
    }

    static void orExit(Work work) {
        try {
            work.run();
        } catch (Throwable error) {
            error.printStackTrace();
            Runtime.getRuntime().halt(1);
        }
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
