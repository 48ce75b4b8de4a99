import java.io.FileReader;
import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.Topology;
import org.apache.kafka.streams.errors.StreamsUncaughtExceptionHandler.StreamThreadExceptionResponse;
import org.apache.kafka.streams.kstream.Materialized;

/**
 * Two instances of a Kafka Streams application. For each order, "ACCOUNT AMOUNT", it writes the account's "COUNT SUM" so far.
 *
 * Arguments: the client's properties, and a directory for the state.
 */
public final class Totals {
    public static void main(String[] args) throws Exception {
        for (String instance : new String[] {"one", "two"}) {
            var config = new Properties();
            config.load(new FileReader(args[0]));
            config.put("application.id", "shop.totals");
            config.put("group.instance.id", instance);
            config.put("state.dir", args[1] + "/" + instance);
            config.put("processing.guarantee", "exactly_once_v2");
            config.put("commit.interval.ms", "3000");
            config.put("repartition.purge.interval.ms", "1000"); // Each commit trims what a recovery point may still need.
            config.put("poll.ms", "500");
            config.put("consumer.fetch.max.wait.ms", "2000");
            config.put("producer.transaction.timeout.ms", "60000");
            config.put("statestore.cache.max.bytes", "0"); // Every order has its own result.
            config.put("default.key.serde", Serdes.StringSerde.class);
            config.put("default.value.serde", Serdes.StringSerde.class);
            var streams = new KafkaStreams(topology(), config);
            streams.setUncaughtExceptionHandler(error -> {
                error.printStackTrace();
                Runtime.getRuntime().halt(1);
                return StreamThreadExceptionResponse.SHUTDOWN_CLIENT;
            });
            streams.start();
        }
    }

    private static Topology topology() {
        var builder = new StreamsBuilder();
        builder.<String, String>stream("shop.orders")
            .groupBy((id, order) -> order.split(" ")[0])
            .aggregate(() -> "0 0", Totals::add, Materialized.as("accounts"))
            .toStream()
            .to("shop.totals");
        return builder.build();
    }

    private static String add(String account, String order, String total) {
        long count = Long.parseLong(total.split(" ")[0]) + 1;
        long sum = Long.parseLong(total.split(" ")[1]) + Long.parseLong(order.split(" ")[1]);
        return count + " " + sum;
    }
}
