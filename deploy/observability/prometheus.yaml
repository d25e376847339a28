# Scrapes a fleet whose services have DNS names, such as deploy/compose. Otherwise
# replace dns_sd_configs with kubernetes_sd_configs or static_configs. If one Prometheus
# scrapes several fleets, add the label "fleet" to the processes of each one, because the
# alerts compare the processes of a fleet.
global: {scrape_interval: 15s, evaluation_interval: 15s}
rule_files: [rules.yaml]
scrape_configs:
  - job_name: skein-edge
    dns_sd_configs: [{names: [edge], type: A, port: 4001}]
  - job_name: skein-router
    dns_sd_configs: [{names: [router], type: A, port: 5001}]
  - job_name: skein-presence
    dns_sd_configs: [{names: [presence], type: A, port: 6001}]
  - job_name: skein-outbox   # has no targets unless a reader runs
    dns_sd_configs: [{names: [outbox], type: A, port: 7001}]
