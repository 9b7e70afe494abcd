// The scenario "share", for the versions of the Java client that have a share consumer. See ../README.md.

import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeSet;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.common.serialization.StringDeserializer;

public class Share {
    public static void main(String[] args) {
        Map<String, Object> settings =
            Map.of("bootstrap.servers", args[0], "group.id", args[1], "share.acknowledgement.mode", "explicit");
        Set<Long> done = new TreeSet<>();
        try (var member = new KafkaShareConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            member.subscribe(List.of(args[1]));
            while (done.size() < 100) {
                for (ConsumerRecord<String, String> record : member.poll(Duration.ofMillis(200))) {
                    long offset = record.offset();
                    int deliveries = record.deliveryCount().orElseThrow();
                    Client.same("the value", "job " + offset, record.value());
                    if (offset == 3 && deliveries == 1) {
                        member.acknowledge(record, AcknowledgeType.RELEASE);
                        continue;
                    }
                    Client.same("the delivery count of " + offset, offset == 3 ? 2 : 1, deliveries);
                    member.acknowledge(record, offset == 7 ? AcknowledgeType.REJECT : AcknowledgeType.ACCEPT);
                    done.add(offset);
                }
                member.commitSync().values().forEach(error -> Client.check(error.isEmpty(), "commitSync: " + error));
            }
        }
    }
}
