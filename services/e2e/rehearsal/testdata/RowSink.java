import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.stream.Collectors;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.connect.connector.Task;
import org.apache.kafka.connect.data.Struct;
import org.apache.kafka.connect.sink.SinkConnector;
import org.apache.kafka.connect.sink.SinkRecord;
import org.apache.kafka.connect.sink.SinkTask;

/** A sink connector that prints Debezium's changes as "CONNECTOR TABLE/ID COLUMN|COLUMN...". A deleted row has no columns. */
public final class RowSink extends SinkConnector {
    private Map<String, String> config;

    @Override public void start(Map<String, String> config) { this.config = config; }
    @Override public Class<? extends Task> taskClass() { return Printer.class; }
    @Override public List<Map<String, String>> taskConfigs(int max) { return List.of(config); }
    @Override public void stop() { }
    @Override public ConfigDef config() { return new ConfigDef(); }
    @Override public String version() { return "1"; }

    public static final class Printer extends SinkTask {
        private String name;

        @Override public void start(Map<String, String> config) { name = config.get("name"); }
        @Override public void stop() { }
        @Override public String version() { return "1"; }

        @Override
        public void put(Collection<SinkRecord> records) {
            for (SinkRecord record : records) {
                String table = record.topic().substring(record.topic().lastIndexOf('.') + 1);
                Object id = ((Struct) record.key()).get("id");
                System.out.println(name + " " + table + "/" + id + " " + columns((Struct) record.value()));
            }
        }

        private static String columns(Struct change) {
            if (change == null || change.getString("op").equals("d")) {
                return "";
            }
            Struct row = change.getStruct("after");
            return row.schema().fields().stream()
                .sorted((a, b) -> a.name().compareTo(b.name()))
                .map(field -> Objects.toString(row.get(field), ""))
                .collect(Collectors.joining("|"));
        }
    }
}
