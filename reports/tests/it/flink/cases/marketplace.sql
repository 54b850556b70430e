-- A job of a marketplace: five sources, four sinks.
SET 'pipeline.name' = 'marketplace';
SET 'execution.checkpointing.interval' = '10 s';
SET 'execution.checkpointing.dir' = 's3://checkpoints/marketplace';
SET 'table.exec.source.idle-timeout' = '1 min';

CREATE TABLE orders (
  order_id BIGINT, customer_id BIGINT, product_id BIGINT, amount DECIMAL(10, 2),
  ordered_at TIMESTAMP(3), read_at AS PROCTIME(),
  WATERMARK FOR ordered_at AS ordered_at - INTERVAL '30' SECOND
) WITH (
  'connector' = 'kafka', 'topic' = 'shop.orders', 'format' = 'json',
  'properties.bootstrap.servers' = 'kafka-1.example.com:9093,kafka-2.example.com:9093',
  'properties.group.id' = 'marketplace', 'properties.security.protocol' = 'SSL',
  'scan.startup.mode' = 'earliest-offset'
);

CREATE TABLE payments (
  order_id BIGINT, provider STRING, paid DECIMAL(10, 2), paid_at TIMESTAMP(3),
  WATERMARK FOR paid_at AS paid_at - INTERVAL '30' SECOND
) WITH (
  'connector' = 'kafka', 'topic' = 'shop.payments', 'format' = 'json',
  'properties.bootstrap.servers' = 'kafka-1.example.com:9093,kafka-2.example.com:9093',
  'properties.group.id' = 'marketplace', 'scan.startup.mode' = 'earliest-offset'
);

CREATE TABLE customers (
  customer_id BIGINT, country STRING, PRIMARY KEY (customer_id) NOT ENFORCED
) WITH (
  'connector' = 'kafka', 'topic' = 'crm.public.customers', 'format' = 'debezium-json',
  'properties.bootstrap.servers' = 'kafka-1.example.com:9093,kafka-2.example.com:9093',
  'properties.group.id' = 'marketplace', 'scan.startup.mode' = 'earliest-offset'
);

CREATE TABLE stock (
  product_id BIGINT, warehouse STRING, units INT, PRIMARY KEY (product_id) NOT ENFORCED
) WITH (
  'connector' = 'upsert-kafka', 'topic' = 'shop.stock',
  'properties.bootstrap.servers' = 'kafka-1.example.com:9093,kafka-2.example.com:9093',
  'key.format' = 'json', 'value.format' = 'json'
);

CREATE TABLE products (
  product_id BIGINT, category STRING, PRIMARY KEY (product_id) NOT ENFORCED
) WITH (
  'connector' = 'jdbc', 'url' = 'jdbc:postgresql://catalog.example.com:5432/shop',
  'table-name' = 'products', 'username' = 'flink', 'password' = 'example'
);

CREATE TABLE order_details (order_id BIGINT, category STRING, amount DECIMAL(10, 2)) WITH (
  'connector' = 'kafka', 'topic' = 'shop.order-details', 'format' = 'json',
  'properties.bootstrap.servers' = 'kafka-1.example.com:9093,kafka-2.example.com:9093',
  'sink.delivery-guarantee' = 'exactly-once', 'sink.transactional-id-prefix' = 'order-details'
);

CREATE TABLE payments_per_minute (
  window_end TIMESTAMP(3), provider STRING, payments BIGINT, paid DECIMAL(38, 2),
  PRIMARY KEY (window_end, provider) NOT ENFORCED
) WITH (
  'connector' = 'jdbc', 'url' = 'jdbc:postgresql://reports.example.com:5432/shop',
  'table-name' = 'payments_per_minute', 'username' = 'flink', 'password' = 'example'
);

CREATE TABLE revenue_by_country (
  country STRING, orders BIGINT, revenue DECIMAL(38, 2), PRIMARY KEY (country) NOT ENFORCED
) WITH (
  'connector' = 'jdbc', 'url' = 'jdbc:postgresql://reports.example.com:5432/shop',
  'table-name' = 'revenue_by_country', 'username' = 'flink', 'password' = 'example'
);

CREATE TABLE warehouse_stock (
  warehouse STRING, units INT, PRIMARY KEY (warehouse) NOT ENFORCED
) WITH (
  'connector' = 'upsert-kafka', 'topic' = 'shop.warehouse-stock',
  'properties.bootstrap.servers' = 'kafka-1.example.com:9093,kafka-2.example.com:9093',
  'key.format' = 'json', 'value.format' = 'json'
);

CREATE VIEW located_orders AS
SELECT o.amount, c.country
FROM orders AS o JOIN customers AS c ON o.customer_id = c.customer_id
WHERE c.country IS NOT NULL;

EXECUTE STATEMENT SET BEGIN
  INSERT INTO order_details
  SELECT o.order_id, p.category, o.amount
  FROM orders AS o
  LEFT JOIN products FOR SYSTEM_TIME AS OF o.read_at AS p ON o.product_id = p.product_id;

  INSERT INTO payments_per_minute
  SELECT window_end, provider, COUNT(*), SUM(paid)
  FROM TABLE(TUMBLE(TABLE payments, DESCRIPTOR(paid_at), INTERVAL '1' MINUTE))
  WHERE provider IS NOT NULL
  GROUP BY window_start, window_end, provider;

  INSERT INTO revenue_by_country
  SELECT country, COUNT(*), SUM(amount) FROM located_orders GROUP BY country;

  INSERT INTO warehouse_stock
  SELECT warehouse, SUM(units) FROM stock WHERE warehouse IS NOT NULL GROUP BY warehouse;
END;
