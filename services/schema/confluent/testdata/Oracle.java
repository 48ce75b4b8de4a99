import com.fasterxml.jackson.databind.*;
import com.fasterxml.jackson.databind.node.*;
import com.google.protobuf.Descriptors.Descriptor;
import com.google.protobuf.DynamicMessage;
import io.confluent.kafka.schemaregistry.ParsedSchema;
import io.confluent.kafka.schemaregistry.avro.*;
import io.confluent.kafka.schemaregistry.client.*;
import io.confluent.kafka.schemaregistry.client.rest.entities.SchemaReference;
import io.confluent.kafka.schemaregistry.json.*;
import io.confluent.kafka.schemaregistry.protobuf.*;
import io.confluent.kafka.serializers.protobuf.*;
import java.io.*;
import java.math.BigDecimal;
import java.nio.charset.StandardCharsets;
import java.util.*;
import java.util.regex.Pattern;
import org.apache.kafka.connect.data.*;
import org.apache.kafka.connect.storage.Converter;

/**
 * Reads a history of a schema from each line of its input. It prints what Confluent's libraries say about each
 * version. With -Dregistry=HOST:PORT it uses the first versions there instead, and prints what goes wrong.
 */
public class Oracle {
    static final ObjectMapper JSON = new ObjectMapper();
    static final PrintStream OUT = new PrintStream(System.out, true, StandardCharsets.UTF_8);
    static final Pattern KIND = Pattern.compile("errorType:.(\\w+)");
    static int topics;

    public static void main(String[] args) throws Exception {
        String registry = System.getProperty("registry");
        var in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = in.readLine(); line != null; line = in.readLine()) {
            JsonNode history = JSON.readTree(line);
            if (registry == null) {
                answer(history);
            } else {
                use("http://" + registry, history);
            }
        }
        if (registry != null) {
            useConverters("http://" + registry);
        }
    }

    static ParsedSchema parse(JsonNode source) {
        var references = new ArrayList<SchemaReference>();
        var texts = new LinkedHashMap<String, String>();
        for (JsonNode imported : source.path("Imports")) {
            String name = imported.get("Name").asText();
            references.add(new SchemaReference(name, name, 1));
            texts.put(name, imported.get("Text").asText());
        }
        String text = source.get("Text").asText();
        ParsedSchema schema = switch (source.get("Format").asText()) {
            case "AVRO" -> new AvroSchema(text, references, texts, null, true);
            case "JSON" -> new JsonSchema(text, references, texts, null);
            default -> new ProtobufSchema(text, references, texts, null, null);
        };
        schema.validate(true);
        return schema;
    }

    static void answer(JsonNode history) {
        ParsedSchema previous = null;
        for (JsonNode source : history.get("Versions")) {
            ObjectNode answer = JSON.createObjectNode().put("name", history.get("Name").asText());
            ParsedSchema schema = null;
            try {
                schema = parse(source);
            } catch (RuntimeException e) {
                answer.put("refused", true);
            }
            if (schema != null) {
                answer.set("printed", spelling(schema));
                answer.put("normalized", schema.normalize().canonicalString());
            }
            if (schema instanceof ProtobufSchema proto && !messages(proto).isEmpty()) {
                answer.set("generated", spelling(new ProtobufSchema(proto.toDescriptor())));
            }
            if (schema != null && previous != null) {
                answer.set("backward", conflicts(schema, previous));
                answer.set("forward", conflicts(previous, schema));
            }
            OUT.println(answer);
            previous = schema;
        }
    }

    static JsonNode conflicts(ParsedSchema reader, ParsedSchema writer) {
        var kinds = new TreeSet<String>();
        try {
            for (String message : reader.isBackwardCompatible(writer)) {
                var kind = KIND.matcher(message);
                kinds.add(kind.find() ? kind.group(1) : "OTHER");
            }
        } catch (RuntimeException | StackOverflowError e) {
            kinds.add(e.getClass().getSimpleName());
        }
        return JSON.valueToTree(kinds);
    }

    static JsonNode spelling(ParsedSchema schema) {
        ObjectNode spelling = JSON.createObjectNode().put("text", schema.canonicalString());
        if (schema instanceof ProtobufSchema proto) {
            ObjectNode plain = spelling.putObject("indexes");
            ObjectNode normalized = spelling.putObject("normalizedIndexes");
            for (Descriptor message : messages(proto)) {
                String name = message.getFullName();
                plain.set(name, JSON.valueToTree(proto.toMessageIndexes(name, false).indexes()));
                normalized.set(name, JSON.valueToTree(proto.toMessageIndexes(name, true).indexes()));
            }
        }
        return spelling;
    }

    static List<Descriptor> messages(ProtobufSchema schema) {
        var found = new ArrayList<Descriptor>();
        if (schema.rawSchema().getTypes().stream().anyMatch(t -> t instanceof com.squareup.wire.schema.internal.parser.MessageElement)) {
            found.addAll(schema.toDescriptor().getFile().getMessageTypes());
        }
        for (int i = 0; i < found.size(); i++) {
            found.addAll(found.get(i).getNestedTypes());
        }
        found.removeIf(message -> message.getOptions().getMapEntry());
        return found;
    }

    /** Each client is new, so that its answers come from the registry and not from its cache. */
    static SchemaRegistryClient client(String url) {
        var providers = List.<io.confluent.kafka.schemaregistry.SchemaProvider>of(
            new AvroSchemaProvider(), new JsonSchemaProvider(), new ProtobufSchemaProvider());
        return new CachedSchemaRegistryClient(url, 100, providers, Map.of());
    }

    static void expect(String what, Object got, Object want) {
        if (!Objects.equals(got, want)) {
            OUT.println(what + ": got " + got + ", want " + want);
        }
    }

    static void use(String url, JsonNode history) throws Exception {
        ParsedSchema schema = parse(history.get("Versions").get(0));
        for (boolean normalize : List.of(false, true)) {
            String what = history.get("Name").asText() + ", normalize=" + normalize;
            String topic = "topic" + topics++;
            int id = client(url).register(topic + "-value", schema, normalize);
            expect(what + ": the lookup", client(url).getId(topic + "-value", schema, normalize), id);
            ParsedSchema served = client(url).getSchemaById(id);
            expect(what + ": the lookup of what is served", client(url).getId(topic + "-value", served, normalize), id);
            expect(what + ": conflicts with what is served", served.isBackwardCompatible(schema), List.of());
            if (schema instanceof ProtobufSchema proto) {
                var config = Map.of("schema.registry.url", url, "normalize.schemas", normalize);
                var serializer = new KafkaProtobufSerializer<DynamicMessage>(client(url), config);
                var deserializer = new KafkaProtobufDeserializer<DynamicMessage>(client(url), config);
                for (Descriptor message : messages(proto)) {
                    byte[] record = serializer.serialize(topic, DynamicMessage.getDefaultInstance(message));
                    Descriptor read = deserializer.deserialize(topic, record).getDescriptorForType();
                    expect(what + ": the message that is read", read.getFullName(), message.getFullName());
                }
            }
        }
    }

    /** Returns a change of a table that has one column, in the form that Debezium gives it. */
    static Struct change(SchemaBuilder column, Object value) {
        Schema row = SchemaBuilder.struct().name("shop.public.stock.Value").optional()
            .field("line_1", Schema.INT32_SCHEMA).field("line1", column.build()).build();
        Schema envelope = SchemaBuilder.struct().name("shop.public.stock.Envelope").version(2)
            .field("before", row).field("after", row).field("op", Schema.STRING_SCHEMA).build();
        return new Struct(envelope).put("op", "c").put("after", new Struct(row).put("line_1", 1).put("line1", value));
    }

    /** A sink must get the same from this registry as from the one that Confluent's libraries keep in memory. */
    static void useConverters(String url) throws Exception {
        List<Struct> changes = List.of(
            change(SchemaBuilder.int8(), (byte) 3),
            change(SchemaBuilder.int16().optional(), (short) 300),
            change(SchemaBuilder.float64().defaultValue(0.20), 1.5),
            change(Decimal.builder(2).parameter("connect.decimal.precision", "10"), new BigDecimal("12.50")),
            change(Timestamp.builder(), new java.util.Date(1_000)),
            change(org.apache.kafka.connect.data.Date.builder(), new java.util.Date(0)),
            change(Time.builder().optional(), new java.util.Date(1_000)),
            change(SchemaBuilder.string().name("io.debezium.data.Enum").parameter("allowed", "a,b").doc("a \"gr\u00f6\u00dfe\""), "a"),
            change(SchemaBuilder.array(Schema.OPTIONAL_INT16_SCHEMA), List.of((short) 1)),
            change(SchemaBuilder.map(Schema.STRING_SCHEMA, Schema.INT16_SCHEMA), Map.of("k", (short) 1)));
        for (String converter : List.of("avro.Avro", "json.JsonSchema", "protobuf.Protobuf")) {
            for (String setting : List.of("auto.register.schemas", "normalize.schemas", "optional.for.nullables", "wrapper.for.nullables")) {
                for (Struct change : changes) {
                    String topic = "topic" + topics++;
                    SchemaAndValue want = convert(converter, Map.of("schema.registry.url", "mock://" + topic, setting, true), topic, change);
                    SchemaAndValue got = convert(converter, Map.of("schema.registry.url", url, setting, true), topic, change);
                    expect(converter + " with " + setting, describe(got.schema()) + got.value(), describe(want.schema()) + want.value());
                }
            }
        }
    }

    static String describe(Schema s) {
        Object inner = switch (s.type()) {
            case STRUCT -> s.fields().stream().map(field -> field.name() + describe(field.schema())).toList();
            case MAP -> describe(s.keySchema()) + describe(s.valueSchema());
            case ARRAY -> describe(s.valueSchema());
            default -> "";
        };
        var parameters = new TreeMap<>(Objects.requireNonNullElse(s.parameters(), Map.<String, String>of()));
        return Arrays.asList(s.type(), s.name(), s.version(), s.isOptional(), s.defaultValue(), s.doc(), parameters, inner).toString();
    }

    static SchemaAndValue convert(String converter, Map<String, ?> config, String topic, Struct change) throws Exception {
        var constructor = Class.forName("io.confluent.connect." + converter + "Converter").getConstructor();
        var source = (Converter) constructor.newInstance();
        var sink = (Converter) constructor.newInstance();
        source.configure(config, false);
        sink.configure(config, false);
        return sink.toConnectData(topic, source.fromConnectData(topic, change.schema(), change));
    }
}
