import java.time.Duration;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.common.serialization.StringDeserializer;

/**
 * A share consumer that prints each delivery as "record VALUE COUNT" until it is killed. Arguments: bootstrap, topic, group, and
 * implicit or explicit. When explicit, a record's value names its first acknowledgement, and any later one accepts it.
 */
public class Worker {
    public static void main(String[] args) {
        boolean explicit = args[3].equals("explicit");
        Map<String, Object> config = Map.of("bootstrap.servers", args[0], "group.id", args[2], "share.acknowledgement.mode", args[3],
            "share.acquire.mode", explicit ? "record_limit" : "batch_optimized", "max.poll.records", 7, "fetch.max.wait.ms", 100);
        var seen = new HashSet<String>();
        try (var consumer = new KafkaShareConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of(args[1]));
            while (true) {
                for (var r : consumer.poll(Duration.ofMillis(200))) {
                    System.out.println("record " + r.value() + " " + r.deliveryCount().orElseThrow());
                    if (explicit) {
                        boolean first = seen.add(r.partition() + "-" + r.offset());
                        consumer.acknowledge(r, first ? AcknowledgeType.valueOf(r.value()) : AcknowledgeType.ACCEPT);
                    }
                }
            }
        }
    }
}
