# Scrapes `milena broker --metrics 9404` and the example `prometheus --serve`. See docs/metrics.md.
global:
  scrape_interval: 5s

scrape_configs:
  - job_name: brokers
    static_configs:
      - targets: ["127.0.0.1:9404"]
  - job_name: service
    static_configs:
      - targets: ["127.0.0.1:9405"]
