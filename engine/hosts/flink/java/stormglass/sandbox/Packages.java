package stormglass.sandbox;

/** Groups of classes that the sandbox treats alike, defined by name prefixes. */
enum Packages {
    JDK("java. javax. jdk. sun. com.sun."),
    INSIDE_JDK("jdk. sun."),
    HOST(
            """
            stormglass.host. stormglass.connectors. stormglass.sandbox. stormglass.sql.
            stormglass.stores. stormglass.samples. stormglass.database."""),
    /** Classes that start threads and wait on behalf of the job's sources. */
    READERS("org.apache.flink.connector.base.source. stormglass.connectors.SourceReading"),

    /** Flink's `classloader.parent-first-patterns.default`, and the host. */
    PARENT_FIRST(
            """
            java. scala. org.apache.flink. com.esotericsoftware.kryo org.apache.hadoop.
            javax.annotation. org.xml javax.xml org.apache.xerces org.w3c org.rocksdb. org.slf4j
            org.apache.log4j org.apache.logging org.apache.commons.logging ch.qos.logback
            stormglass.host. stormglass.connectors. stormglass.sandbox. stormglass.sql."""),

    /**
     * Libraries that are loaded once for all workers. All types in their API must be shared too.
     */
    SHARED(
            """
            org.apache.kafka.clients. org.apache.kafka.common. org.apache.kafka.server.
            org.apache.kafka.shaded. net.jpountz. org.xerial.snappy. com.github.luben.zstd.
            com.fasterxml.jackson.core. com.fasterxml.jackson.annotation.
            com.fasterxml.jackson.databind. com.fasterxml.jackson.datatype.jsr310.
            com.fasterxml.jackson.datatype.jdk8. org.codehaus.jackson. com.google.gson.
            org.apache.avro. com.thoughtworks.paranamer. org.tukaani.xz. org.joda.
            org.apache.commons.compress. org.apache.commons.io. org.apache.commons.codec.
            org.apache.commons.lang3. com.google.common. com.google.thirdparty.
            com.google.protobuf. com.mysql. org.postgresql. scala. kotlin. org.slf4j.
            org.apache.flink.connector.base. org.apache.flink.connector.kafka.
            org.apache.flink.streaming.connectors.kafka. org.apache.flink.kafka.shaded.
            org.apache.flink.streaming.util.serialization. org.apache.flink.shaded.
            org.apache.hadoop. org.apache.parquet. shaded.parquet. org.apache.orc.
            org.apache.iceberg. org.apache.paimon. io.openlineage.
            org.apache.flink.orc.shaded. org.apache.flink.runtime.util.HadoopUtils"""),

    /** Loaded by each worker, but their fields and frames are not the user's. */
    OTHER_LIBRARIES(
            """
            org.apache.flink.connector. org.apache.flink.streaming.connectors.
            org.apache.flink.formats. org.apache.flink.avro. org.apache.flink.cdc.
            org.apache.commons.
            com.zaxxer.
            org.apache.log4j. org.apache.logging. ch.qos. com.fasterxml. com.alibaba.fastjson
            com.github.benmanes. com.typesafe. com.twitter.chill. com.esotericsoftware. org.json.
            org.yaml. org.objenesis. org.springframework. io.confluent.kafka. picocli. cn.hutool.
            org.eclipse. io.smallrye. org.jboss. com.beust. com.codahale. io.micrometer. javax.
            jakarta."""),

    /** Clients of real servers, which keep the real clock and may start threads. */
    CLIENTS(
            """
            org.apache.kafka. org.apache.flink.kafka.shaded. io.netty. io.grpc. io.vertx.
            io.lettuce. reactor. redis.clients. okhttp3. okio. org.apache.http. org.apache.hc.
            org.asynchttpclient. com.mysql. org.postgresql. org.mariadb. com.mongodb.
            com.datastax.driver. com.datastax.oss. com.rabbitmq. org.elasticsearch. org.opensearch.
            org.apache.commons.pool2. software.amazon.awssdk."""),

    /** Flink classes in which the clock affects rows, watermarks or file names. */
    TIMED_IN_FLINK(
            """
            org.apache.flink.util.clock.SystemClock org.apache.flink.api.common.eventtime.
            org.apache.flink.streaming.api.functions. org.apache.flink.runtime.state.ttl.
            org.apache.flink.connector.file.sink. org.apache.flink.connector.file.table.
            org.apache.flink.connector.datagen. org.apache.flink.cep.
            org.apache.flink.table.runtime.operators. org.apache.flink.table.runtime.functions.
            org.apache.flink.table.utils.DateTimeUtils"""),

    /** Classes whose random file names must differ even between calls with the same seed. */
    TRULY_RANDOM(
            """
            org.apache.flink.runtime. org.apache.flink.contrib.streaming.state.
            org.apache.flink.state. org.apache.flink.table.planner.loader. org.rocksdb."""),

    /** Library classes in which a function may keep data or settings. */
    DATA(
            """
            java.util.Random java.util.SplittableRandom java.util.StringJoiner java.util.IntSummary
            java.util.LongSummary java.util.DoubleSummary java.util.concurrent.atomic.
            org.apache.flink.types. org.apache.flink.table.data. scala.Tuple scala.Some
            scala.runtime. org.apache.flink.configuration.Configuration org.apache.commons.math3.
            org.apache.flink.streaming.api.windowing.windows. org.apache.commons.lang3.mutable.
            com.google.common.hash. com.google.common.cache.LocalCache$Local"""),

    /**
     * Infrastructure classes, whose fields describe the JVM and not the record that refers to them.
     */
    MACHINERY(
            """
            java.lang.Thread java.lang.Module java.lang.ref java.lang.invoke. java.text. java.io.
            java.time.format. java.util.logging. java.util.concurrent.locks. jdk. sun. org.slf4j.
            org.apache.log com.fasterxml.jackson.databind."""),

    /**
     * Classes that read the clock, draw a random number or start a thread on behalf of their
     * caller.
     */
    GO_BETWEENS(
            """
            java.lang. java.util. java.time. java.math. java.io. java.nio.file. sun.util.
            java.security.SecureRandom jdk.internal.util. jdk.internal.reflect. jdk.internal.vm.
            stormglass.sandbox. stormglass.jvm.""");

    private final String[] starts;

    Packages(String starts) {
        this.starts = starts.split("\\s");
    }

    boolean contain(String className) {
        for (String start : starts) {
            if (className.startsWith(start)) {
                return true;
            }
        }
        return false;
    }
}
