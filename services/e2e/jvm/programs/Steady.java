import java.time.Duration;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** The application of scaling_test.go with the Java client. Arguments: bootstrap and topic. */
public class Steady {
    public static void main(String[] args) throws InterruptedException {
        Thread.setDefaultUncaughtExceptionHandler((thread, e) -> report(thread.getName(), e));
        new Thread(() -> consume(args[0], args[1], "classic"), "classic").start();
        new Thread(() -> consume(args[0], args[1], "consumer"), "consumer").start();
        new Thread(() -> work(args[0], args[1]), "share").start();
        var producer = new KafkaProducer<>(Map.of("bootstrap.servers", args[0]), new StringSerializer(), new StringSerializer());
        for (int n = 0; ; n++) {
            producer.send(new ProducerRecord<>(args[1], "" + n, "" + n), (metadata, e) -> report("producer", e));
            Thread.sleep(20);
        }
    }

    static void consume(String bootstrap, String topic, String protocol) {
        Map<String, Object> config = Map.of("bootstrap.servers", bootstrap, "group.id", topic + "-" + protocol, "group.protocol", protocol,
            "auto.offset.reset", "earliest", "enable.auto.commit", false);
        var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer());
        consumer.subscribe(List.of(topic), new ConsumerRebalanceListener() {
            public void onPartitionsRevoked(Collection<TopicPartition> partitions) {
                report(protocol, new IllegalStateException("a rebalance"));
            }

            public void onPartitionsAssigned(Collection<TopicPartition> partitions) {}
        });
        while (true) {
            print(protocol, consumer.poll(Duration.ofSeconds(1)));
            consumer.commitSync();
        }
    }

    static void work(String bootstrap, String topic) {
        Map<String, Object> config = Map.of("bootstrap.servers", bootstrap, "group.id", topic + "-share");
        var consumer = new KafkaShareConsumer<>(config, new StringDeserializer(), new StringDeserializer());
        consumer.setAcknowledgementCommitCallback((offsets, e) -> report("share", e));
        consumer.subscribe(List.of(topic));
        while (true) {
            print("share", consumer.poll(Duration.ofSeconds(1)));
        }
    }

    static void print(String role, ConsumerRecords<String, String> records) {
        for (var r : records) {
            System.out.println(role + " got " + r.value() + " after " + (System.currentTimeMillis() - r.timestamp()));
        }
    }

    static void report(String role, Throwable e) {
        if (e != null) {
            System.out.println(role + " failed: " + e);
        }
    }
}
