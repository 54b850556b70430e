#!/usr/bin/env bash
# Apache Flink 2.3.0 (flink-avro, with Avro 1.11.4): AvroDeserializationSchema keeps the unread
# bytes of one message, and reads them as the start of the next.
#
# One producer appends a field to its schema, and writes a single message. The consumer's schema
# lacks that field. It decodes this message correctly, but the later ones wrongly and without an
# error, although they have exactly its schema. The cause is one buffering decoder for all messages.
# Avro asks for the writer's schema, so only the damage to the other messages is unexpected.
#
# Guessed: a message is decoded independently of the ones before it.
# Seen: the rows below; on the left from a new instance for each message, on the right from one.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
pip install --quiet --no-deps --target flink apache-flink-libraries==2.3.0
for artifact in org.apache.flink:flink-avro:2.3.0 org.apache.avro:avro:1.11.4 \
  com.fasterxml.jackson.core:jackson-{annotations,core,databind}:2.18.2; do
  mvn --quiet --batch-mode -Dmaven.repo.local="$folder/repository" -Dartifact="$artifact" \
    org.apache.maven.plugins:maven-dependency-plugin:3.9.0:copy -DoutputDirectory=. >&2
done
[[ $(sha256sum *.jar | LC_ALL=C sort | sha256sum) == \
  5be4f34979330384cd95d67f118a086d327ecaf655bb386e7bc0244c22d7f836* ]] ||
  { echo "the checksum of the downloaded jars is wrong" >&2; exit 1; }

cat > Orders.java <<'JAVA'
import org.apache.avro.Schema;
import org.apache.avro.SchemaBuilder;
import org.apache.avro.generic.GenericRecordBuilder;
import org.apache.flink.formats.avro.AvroDeserializationSchema;
import org.apache.flink.formats.avro.AvroSerializationSchema;

public class Orders {
    static SchemaBuilder.FieldAssembler<Schema> fields() {
        return SchemaBuilder.record("Order").fields().requiredInt("id").requiredInt("amount");
    }

    public static void main(String[] arguments) throws Exception {
        Schema old = fields().endRecord();
        Schema wider = fields().name("discount").type().intType().intDefault(7).endRecord();
        var consumer = AvroDeserializationSchema.forGeneric(old);
        for (int id = 1; id <= 4; id++) {
            Schema schema = id == 2 ? wider : old;
            var order = new GenericRecordBuilder(schema).set("id", id).set("amount", id * 100);
            var producer = AvroSerializationSchema.forGeneric(schema);
            producer.open(null);
            byte[] message = producer.serialize(order.build());
            System.out.println(AvroDeserializationSchema.forGeneric(old).deserialize(message)
                    + " " + consumer.deserialize(message));
        }
    }
}
JAVA

cat > expected <<'TEXT'
{"id": 1, "amount": 100} {"id": 1, "amount": 100}
{"id": 2, "amount": 200} {"id": 2, "amount": 200}
{"id": 3, "amount": 300} {"id": 7, "amount": 3}
{"id": 4, "amount": 400} {"id": 300, "amount": 4}
TEXT
java -XX:TieredStopAtLevel=1 -cp '*:flink/pyflink/lib/*' Orders.java | grep '^{' | tee seen
diff expected seen && echo "as described"
