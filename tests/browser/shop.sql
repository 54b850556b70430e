-- A job with more than ten operators, two sinks and late records.
CREATE TABLE orders (id INT, customer INT, amount DECIMAL(8, 2), ts TIMESTAMP(3), WATERMARK FOR ts AS ts)
  WITH ('connector' = 'kafka', 'topic' = 'orders', 'format' = 'json');
CREATE TABLE payments (id INT, ts TIMESTAMP(3), WATERMARK FOR ts AS ts - INTERVAL '5' SECOND)
  WITH ('connector' = 'kafka', 'topic' = 'payments', 'format' = 'json');
CREATE TABLE customers (customer INT, city STRING, PRIMARY KEY (customer) NOT ENFORCED)
  WITH ('connector' = 'upsert-kafka', 'topic' = 'customers', 'key.format' = 'json', 'value.format' = 'json');
CREATE TABLE best (city STRING, revenue DECIMAL(38, 2), place BIGINT) WITH ('connector' = 'print');
CREATE TABLE per_minute (`</script><b>start` TIMESTAMP(3), customer INT, orders BIGINT) WITH ('connector' = 'print');

EXECUTE STATEMENT SET BEGIN
INSERT INTO best SELECT * FROM (
  SELECT city, revenue, ROW_NUMBER() OVER (ORDER BY revenue DESC, city) AS place FROM (
    SELECT city, SUM(amount) AS revenue
    FROM orders o JOIN payments p ON o.id = p.id AND p.ts BETWEEN o.ts AND o.ts + INTERVAL '1' MINUTE
    JOIN customers c ON o.customer = c.customer GROUP BY city))
WHERE place <= 3;
INSERT INTO per_minute SELECT window_start, customer, COUNT(*)
FROM TABLE(TUMBLE(TABLE orders, DESCRIPTOR(ts), INTERVAL '1' MINUTE)) GROUP BY window_start, window_end, customer;
END;
