name: billing
config:
  topology.workers: 3
  topology.tick.tuple.freq.secs: 1
spouts:
  - id: meters
    className: org.apache.storm.flux.wrappers.spouts.FluxShellSpout
    constructorArgs: [[python3, meters.py], [id, meter, kwh]]
bolts:
  - id: price
    className: org.apache.storm.flux.wrappers.bolts.FluxShellBolt
    constructorArgs: [[python3, price.py, ok], [id, meter, cents]]
    parallelism: 2
  - id: store
    className: org.apache.storm.flux.wrappers.bolts.FluxShellBolt
    constructorArgs: [[python3, store.py, ok], [id, meter, cents]]
    parallelism: 2
streams:
  - { from: meters, to: price, grouping: { type: FIELDS, args: [meter] } }
  - { from: price, to: store, grouping: { type: FIELDS, args: [meter] } }
