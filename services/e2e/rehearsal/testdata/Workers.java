import java.io.FileReader;
import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.Properties;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * Four share consumers. A job's value is the milliseconds that it takes. A worker writes a result with the job's key, and then accepts the job.
 *
 * Argument: the client's properties.
 */
public final class Workers {
    public static void main(String[] args) throws Exception {
        var config = new Properties();
        config.load(new FileReader(args[0]));
        var results = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer());
        config.put("group.id", "media.workers");
        config.put("share.acknowledgement.mode", "explicit");
        config.put("share.acquire.mode", "record_limit");
        config.put("max.poll.records", "1");
        config.put("fetch.max.wait.ms", "1000");
        for (int i = 0; i < 4; i++) {
            new Thread(() -> work(config, results)).start();
        }
    }

    private static void work(Properties config, KafkaProducer<String, String> results) {
        try (var consumer = new KafkaShareConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of("media.jobs"));
            while (true) {
                for (var job : consumer.poll(Duration.ofSeconds(1))) {
                    Thread.sleep(Long.parseLong(job.value()));
                    results.send(new ProducerRecord<>("media.results", job.key(), job.value())).get();
                    consumer.acknowledge(job);
                }
                consumer.commitSync().forEach((partition, error) ->
                    error.ifPresent(cause -> System.err.println(Instant.now() + " not accepted in " + partition + ": " + cause)));
            }
        } catch (Exception error) {
            error.printStackTrace();
            Runtime.getRuntime().halt(1);
        }
    }
}
