# The profile "observability" of the demo and of each project. Its services show traces and metrics.

x-program: &program
  profiles: [observability]
  restart: unless-stopped
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  pids_limit: 256
  logging:
    driver: json-file
    options: {max-size: 10m, max-file: "3"}

services:
  collector:
    <<: *program
    image: otel/opentelemetry-collector:0.139.0
    command: [--config=/etc/otelcol/collector.yaml]
    volumes: ["./:/etc/otelcol:ro,z"]
    networks: [mesh]
    mem_limit: 512m

  jaeger:
    <<: *program
    image: jaegertracing/jaeger:2.12.0
    command: [--config=/etc/jaeger/jaeger.yaml]
    volumes: ["./:/etc/jaeger:ro,z"]
    ports: ["127.0.0.1:16686:16686"]
    networks: [front, mesh]
    mem_limit: 1g

  prometheus:
    <<: *program
    image: prom/prometheus:v3.13.7
    command: [--config.file=/etc/prometheus/prometheus.yaml, --storage.tsdb.path=/prometheus]
    volumes: ["./:/etc/prometheus:ro,z", "metrics:/prometheus"]
    ports: ["127.0.0.1:9090:9090"]
    networks: [front, mesh]
    mem_limit: 1g

  grafana:
    <<: *program
    image: grafana/grafana:12.4.10
    volumes:
      - ./grafana/datasources:/etc/grafana/provisioning/datasources:ro,z
      - ./grafana/dashboards:/etc/grafana/provisioning/dashboards:ro,z
      - ./:/etc/grafana/dashboards:ro,z
      - dashboards:/var/lib/grafana
    tmpfs: [/tmp]
    ports: ["127.0.0.1:3000:3000"]
    networks: [front, mesh]
    mem_limit: 512m

volumes:
  metrics: {}
  dashboards: {}
