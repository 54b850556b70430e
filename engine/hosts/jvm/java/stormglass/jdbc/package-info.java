/**
 * The embedded database of a Kafka or Storm application. The scheduler's `DatabaseLink` asks the
 * {@link RunDatabase} for each {@link SimulatedConnection}, whose commits change the {@link Tables}.
 */
package stormglass.jdbc;
