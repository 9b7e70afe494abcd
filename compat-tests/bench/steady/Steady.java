import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Properties;
import java.util.SplittableRandom;
import java.util.concurrent.locks.LockSupport;
import org.HdrHistogram.Histogram;
import org.HdrHistogram.Recorder;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * Producers that take turns at a fixed rate, and one consumer in a group with the topic's name. For each line of input,
 * prints p50, p99 and p99.9 of the milliseconds from when a record was due until the consumer had it.
 * Exits at any error.
 *
 * <p>Arguments: servers, topic, records a second, producers, whether records have keys, a file with a value on each
 * line, a file with the producers' settings.
 */
public class Steady {
    /** The header with the value of System.nanoTime at which the record was due. */
    static final String DUE = "due";
    static final Recorder MICROSECONDS = new Recorder(3);

    public static void main(String[] args) throws Exception {
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> exitAt(error));
        String servers = args[0];
        String topic = args[1];
        long rate = Long.parseLong(args[2]);
        boolean hasKeys = Boolean.parseBoolean(args[4]);
        List<byte[]> values = Files.readAllLines(Path.of(args[5])).stream().map(Steady::bytes).toList();
        Properties settings = new Properties();
        settings.load(Files.newBufferedReader(Path.of(args[6])));
        settings.put("bootstrap.servers", servers);

        List<KafkaProducer<byte[], byte[]>> producers = new ArrayList<>();
        while (producers.size() < Integer.parseInt(args[3])) {
            var producer = new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer());
            producer.partitionsFor(topic);
            producers.add(producer);
        }
        new Thread(() -> consume(servers, topic)).start();
        new Thread(() -> produce(producers, topic, rate, hasKeys, values)).start();

        BufferedReader input = new BufferedReader(new InputStreamReader(System.in));
        while (input.readLine() != null) {
            Histogram window = MICROSECONDS.getIntervalHistogram();
            System.out.println(millis(window, 50) + " " + millis(window, 99) + " " + millis(window, 99.9));
        }
        System.exit(0);
    }

    static void produce(
            List<KafkaProducer<byte[], byte[]>> producers,
            String topic,
            long rate,
            boolean hasKeys,
            List<byte[]> values) {
        SplittableRandom random = new SplittableRandom(1);
        long start = System.nanoTime();
        for (long sent = 0; ; sent++) {
            long due = start + sent * 1_000_000_000L / rate;
            while (due - System.nanoTime() > 0) {
                LockSupport.parkNanos(due - System.nanoTime());
            }
            byte[] key = hasKeys ? bytes("customer-" + random.nextInt(1_000_000)) : null;
            var record = new ProducerRecord<>(topic, key, values.get(random.nextInt(values.size())));
            record.headers().add(DUE, ByteBuffer.allocate(Long.BYTES).putLong(due).array());
            producers.get((int) (sent % producers.size())).send(record, (metadata, error) -> exitAt(error));
        }
    }

    static void consume(String servers, String topic) {
        Properties settings = new Properties();
        settings.put("bootstrap.servers", servers);
        settings.put("group.id", topic);
        settings.put("auto.offset.reset", "earliest");
        var consumer = new KafkaConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer());
        consumer.subscribe(List.of(topic));
        while (true) {
            for (var record : consumer.poll(Duration.ofMillis(100))) {
                long due = ByteBuffer.wrap(record.headers().lastHeader(DUE).value()).getLong();
                MICROSECONDS.recordValue((System.nanoTime() - due) / 1000);
            }
        }
    }

    static double millis(Histogram window, double percentile) {
        if (window.getTotalCount() == 0) {
            return Double.POSITIVE_INFINITY;
        }
        return window.getValueAtPercentile(percentile) / 1000.0;
    }

    static byte[] bytes(String text) {
        return text.getBytes(StandardCharsets.UTF_8);
    }

    static void exitAt(Throwable error) {
        if (error != null) {
            error.printStackTrace();
            Runtime.getRuntime().halt(1);
        }
    }
}
