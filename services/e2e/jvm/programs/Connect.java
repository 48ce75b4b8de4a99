import java.util.Collection;
import java.util.List;
import java.util.Map;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.connect.cli.ConnectDistributed;
import org.apache.kafka.connect.connector.Task;
import org.apache.kafka.connect.data.Schema;
import org.apache.kafka.connect.sink.SinkConnector;
import org.apache.kafka.connect.sink.SinkRecord;
import org.apache.kafka.connect.sink.SinkTask;
import org.apache.kafka.connect.source.SourceConnector;
import org.apache.kafka.connect.source.SourceRecord;
import org.apache.kafka.connect.source.SourceTask;

/**
 * A worker of Kafka Connect with two connectors. Numbers writes 0, 1, 2 and so on to the topic "numbers", and prints where it begins.
 * Printer prints what it reads.
 *
 * Argument: the worker's properties.
 */
public final class Connect {
    public static void main(String[] args) {
        ConnectDistributed.main(args);
    }

    public static final class Numbers extends SourceConnector {
        private Map<String, String> config;

        @Override public void start(Map<String, String> config) { this.config = config; }
        @Override public Class<? extends Task> taskClass() { return NumbersTask.class; }
        @Override public List<Map<String, String>> taskConfigs(int max) { return List.of(config); }
        @Override public void stop() { }
        @Override public ConfigDef config() { return new ConfigDef(); }
        @Override public String version() { return "1"; }
    }

    public static final class NumbersTask extends SourceTask {
        private static final Map<String, String> PARTITION = Map.of("of", "numbers");
        private long next;

        @Override
        public void start(Map<String, String> config) {
            Map<String, Object> stored = context.offsetStorageReader().offset(PARTITION);
            next = stored == null ? 0 : (Long) stored.get("next");
            System.out.println("begins " + next);
        }

        @Override
        public List<SourceRecord> poll() throws InterruptedException {
            Thread.sleep(20); // The rate of the load.
            String value = Long.toString(next++);
            return List.of(new SourceRecord(PARTITION, Map.of("next", next), "numbers", Schema.STRING_SCHEMA, value, Schema.STRING_SCHEMA, value));
        }

        @Override public void stop() { }
        @Override public String version() { return "1"; }
    }

    public static final class Printer extends SinkConnector {
        private Map<String, String> config;

        @Override public void start(Map<String, String> config) { this.config = config; }
        @Override public Class<? extends Task> taskClass() { return PrinterTask.class; }
        @Override public List<Map<String, String>> taskConfigs(int max) { return List.of(config); }
        @Override public void stop() { }
        @Override public ConfigDef config() { return new ConfigDef(); }
        @Override public String version() { return "1"; }
    }

    public static final class PrinterTask extends SinkTask {
        @Override public void start(Map<String, String> config) { }
        @Override public void put(Collection<SinkRecord> records) { records.forEach(r -> System.out.println("read " + r.value())); }
        @Override public void stop() { }
        @Override public String version() { return "1"; }
    }
}
