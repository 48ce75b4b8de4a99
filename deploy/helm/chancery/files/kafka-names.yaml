# Generated from deploy/monitoring by make docs.
groups:
  - name: chancery-kafka-names
    rules:
      - record: kafka_server_brokertopicmetrics_bytesin_total
        expr: "chancery_topic_bytes_in_total"
      - record: kafka_server_brokertopicmetrics_bytesout_total
        expr: "sum without (from) (chancery_topic_bytes_out_total)"
      - record: kafka_server_brokertopicmetrics_messagesin_total
        expr: "chancery_topic_messages_in_total"
      - record: kafka_server_brokertopicmetrics_totalproducerequests_total
        expr: "chancery_storage_produce_partitions_total"
      - record: kafka_server_brokertopicmetrics_failedproducerequests_total
        expr: "chancery_storage_failed_produce_partitions_total"
      - record: kafka_server_brokertopicmetrics_totalfetchrequests_total
        expr: "sum without (from) (chancery_storage_fetch_requests_total)"
      - record: kafka_server_brokertopicmetrics_failedfetchrequests_total
        expr: "chancery_storage_failed_fetch_partitions_total"
      - record: kafka_server_brokertopicmetrics_replicationbytesin_total
        expr: "chancery_storage_replication_bytes_in_total"
      - record: kafka_server_brokertopicmetrics_replicationbytesout_total
        expr: "chancery_storage_replication_bytes_out_total"
      - record: kafka_network_requestmetrics_requests_total
        expr: "sum without (api) (label_replace(chancery_gateway_requests_total, \"request\", \"$1\", \"api\", \"(.*)\"))"
      - record: kafka_network_requestmetrics_errors_total
        expr: "sum without (api) (label_replace(chancery_gateway_response_errors_total, \"request\", \"$1\", \"api\", \"(.*)\"))"
      - record: kafka_network_requestmetrics_totaltimems
        expr: "sum without (api) (label_replace(1000 * histogram_quantile(0.50, rate(chancery_gateway_request_seconds_bucket[5m])) >= 0, \"request\", \"$1\", \"api\", \"(.*)\"))"
        labels:
          quantile: "0.50"
      - record: kafka_network_requestmetrics_totaltimems
        expr: "sum without (api) (label_replace(1000 * histogram_quantile(0.95, rate(chancery_gateway_request_seconds_bucket[5m])) >= 0, \"request\", \"$1\", \"api\", \"(.*)\"))"
        labels:
          quantile: "0.95"
      - record: kafka_network_requestmetrics_totaltimems
        expr: "sum without (api) (label_replace(1000 * histogram_quantile(0.99, rate(chancery_gateway_request_seconds_bucket[5m])) >= 0, \"request\", \"$1\", \"api\", \"(.*)\"))"
        labels:
          quantile: "0.99"
      - record: kafka_network_requestmetrics_requestqueuetimems
        expr: "sum without (api) (label_replace(1000 * histogram_quantile(0.50, rate(chancery_gateway_request_queue_seconds_bucket[5m])) >= 0, \"request\", \"$1\", \"api\", \"(.*)\"))"
        labels:
          quantile: "0.50"
      - record: kafka_network_requestmetrics_requestqueuetimems
        expr: "sum without (api) (label_replace(1000 * histogram_quantile(0.95, rate(chancery_gateway_request_queue_seconds_bucket[5m])) >= 0, \"request\", \"$1\", \"api\", \"(.*)\"))"
        labels:
          quantile: "0.95"
      - record: kafka_network_requestmetrics_requestqueuetimems
        expr: "sum without (api) (label_replace(1000 * histogram_quantile(0.99, rate(chancery_gateway_request_queue_seconds_bucket[5m])) >= 0, \"request\", \"$1\", \"api\", \"(.*)\"))"
        labels:
          quantile: "0.99"
      - record: kafka_network_requestmetrics_localtimems
        expr: "sum without (api) (label_replace(1000 * histogram_quantile(0.50, rate(chancery_gateway_request_service_seconds_bucket[5m])) >= 0, \"request\", \"$1\", \"api\", \"(.*)\"))"
        labels:
          quantile: "0.50"
      - record: kafka_network_requestmetrics_localtimems
        expr: "sum without (api) (label_replace(1000 * histogram_quantile(0.95, rate(chancery_gateway_request_service_seconds_bucket[5m])) >= 0, \"request\", \"$1\", \"api\", \"(.*)\"))"
        labels:
          quantile: "0.95"
      - record: kafka_network_requestmetrics_localtimems
        expr: "sum without (api) (label_replace(1000 * histogram_quantile(0.99, rate(chancery_gateway_request_service_seconds_bucket[5m])) >= 0, \"request\", \"$1\", \"api\", \"(.*)\"))"
        labels:
          quantile: "0.99"
      - record: kafka_network_requestmetrics_remotetimems
        expr: "sum without (api) (label_replace(1000 * histogram_quantile(0.50, rate(chancery_gateway_request_wait_seconds_bucket[5m])) >= 0, \"request\", \"$1\", \"api\", \"(.*)\"))"
        labels:
          quantile: "0.50"
      - record: kafka_network_requestmetrics_remotetimems
        expr: "sum without (api) (label_replace(1000 * histogram_quantile(0.95, rate(chancery_gateway_request_wait_seconds_bucket[5m])) >= 0, \"request\", \"$1\", \"api\", \"(.*)\"))"
        labels:
          quantile: "0.95"
      - record: kafka_network_requestmetrics_remotetimems
        expr: "sum without (api) (label_replace(1000 * histogram_quantile(0.99, rate(chancery_gateway_request_wait_seconds_bucket[5m])) >= 0, \"request\", \"$1\", \"api\", \"(.*)\"))"
        labels:
          quantile: "0.99"
      - record: kafka_network_requestmetrics_responsesendtimems
        expr: "sum without (api) (label_replace(1000 * histogram_quantile(0.50, rate(chancery_gateway_request_send_seconds_bucket[5m])) >= 0, \"request\", \"$1\", \"api\", \"(.*)\"))"
        labels:
          quantile: "0.50"
      - record: kafka_network_requestmetrics_responsesendtimems
        expr: "sum without (api) (label_replace(1000 * histogram_quantile(0.95, rate(chancery_gateway_request_send_seconds_bucket[5m])) >= 0, \"request\", \"$1\", \"api\", \"(.*)\"))"
        labels:
          quantile: "0.95"
      - record: kafka_network_requestmetrics_responsesendtimems
        expr: "sum without (api) (label_replace(1000 * histogram_quantile(0.99, rate(chancery_gateway_request_send_seconds_bucket[5m])) >= 0, \"request\", \"$1\", \"api\", \"(.*)\"))"
        labels:
          quantile: "0.99"
      - record: kafka_network_socketserver_networkprocessoravgidle_percent
        expr: "chancery_cpu_idle_ratio and on (namespace, job, instance) chancery_build_info{role=~\"(all|gateway)\"}"
      - record: kafka_server_kafkarequesthandlerpool_requesthandleravgidle_percent
        expr: "chancery_cpu_idle_ratio and on (namespace, job, instance) chancery_build_info{role=~\"(all|storaged)\"}"
      - record: kafka_network_requestchannel_requestqueuesize
        expr: "chancery_storage_queued_appends"
      - record: kafka_server_delayedoperationpurgatory_purgatorysize
        expr: "sum without (operation) (label_replace(chancery_storage_purgatory_size{operation=\"produce\"}, \"delayedOperation\", \"Produce\", \"\", \"\")) or sum without (operation) (label_replace(chancery_storage_purgatory_size{operation=\"fetch\"}, \"delayedOperation\", \"Fetch\", \"\", \"\"))"
      - record: kafka_server_replicamanager_leadercount
        expr: "chancery_storage_leaders"
      - record: kafka_server_replicamanager_partitioncount
        expr: "chancery_storage_partitions"
      - record: kafka_server_replicamanager_underreplicatedpartitions
        expr: "chancery_storage_under_replicated_partitions"
      - record: kafka_server_replicamanager_underminisrpartitioncount
        expr: "chancery_storage_under_min_isr_partitions"
      - record: kafka_server_replicamanager_atminisrpartitioncount
        expr: "chancery_storage_at_min_isr_partitions"
      - record: kafka_server_replicamanager_offlinereplicacount
        expr: "chancery_storage_offline_replicas"
      - record: kafka_server_replicamanager_isrshrinks_total
        expr: "chancery_storage_isr_shrinks_total"
      - record: kafka_server_replicamanager_isrexpands_total
        expr: "chancery_storage_isr_expands_total"
      - record: kafka_cluster_partition_underminisr
        expr: "chancery_storage_under_min_isr_partitions"
      - record: kafka_cluster_partition_atminisr
        expr: "chancery_storage_at_min_isr_partitions"
      - record: kafka_log_log_size
        expr: "chancery_storage_log_size_bytes"
      - record: kafka_controller_kafkacontroller_activecontrollercount
        expr: "chancery_controller_active_controller_count"
      - record: kafka_controller_kafkacontroller_activebrokercount
        expr: "chancery_controller_active_broker_count"
      - record: kafka_controller_kafkacontroller_fencedbrokercount
        expr: "chancery_controller_fenced_broker_count"
      - record: kafka_controller_kafkacontroller_offlinepartitionscount
        expr: "chancery_controller_offline_partitions_count"
      - record: kafka_controller_kafkacontroller_globaltopiccount
        expr: "chancery_controller_global_topic_count"
      - record: kafka_controller_kafkacontroller_globalpartitioncount
        expr: "chancery_controller_global_partition_count"
      - record: kafka_controller_kafkacontroller_preferredreplicaimbalancecount
        expr: "chancery_controller_preferred_replica_imbalance_count"
      - record: kafka_controller_controllerstats_uncleanleaderelections_total
        expr: "chancery_controller_unclean_leader_elections_total"
