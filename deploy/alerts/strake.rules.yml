# Alert rules for Prometheus. Daemons serve metrics with --metrics HOST:PORT.
# A latency objective allows 1 % of a class's requests to exceed it.
# Runbook links start with the external label strake_docs: the URL of the directory docs.
# Test with: promtool test rules strake.rules.test.yml
groups:
  - name: strake-cell
    rules:
      - alert: StrakeNoLeader
        # The first half names a cell seen in the last day; the second covers any longer outage.
        expr: >
          (max by (cell) (max_over_time(strake_cell_leader[1d])) unless on (cell) (strake_cell_leader == 1))
          or on () absent(strake_meta_leading == 1)
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "cell {{ $labels.cell }}: no metadata leader"
          action: "start a majority of the metadata servers"
          runbook_url: '{{ or $externalLabels.strake_docs "docs" }}/runbook.md#strakenoleader'
      - alert: StrakeDataLost
        expr: max by (cell) (strake_cell_segments{state="lost"}) > 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "cell {{ $labels.cell }}: {{ $value }} segments are unreadable"
          action: "strake status"
          runbook_url: '{{ or $externalLabels.strake_docs "docs" }}/runbook.md#strakedatalost'
      - alert: StrakeDataAtRisk
        expr: max by (cell) (strake_cell_segments{state="at_risk"}) > 0
        for: 2m
        labels: {severity: page}
        annotations:
          summary: "cell {{ $labels.cell }}: {{ $value }} segments have no redundancy left"
          action: "strake rebuild status"
          runbook_url: '{{ or $externalLabels.strake_docs "docs" }}/runbook.md#strakedataatrisk'
      - alert: StrakeDataDegraded
        expr: max by (cell) (strake_cell_segments{state="degraded"}) > 0
        for: 30m
        labels: {severity: ticket}
        annotations:
          summary: "cell {{ $labels.cell }}: {{ $value }} segments are missing shards"
          action: "strake rebuild status"
          runbook_url: '{{ or $externalLabels.strake_docs "docs" }}/runbook.md#strakedatadegraded'
      - alert: StrakeWrongRead
        # Clients report to the metadata leader, so this also covers those that are not scraped.
        expr: >
          sum by (instance, cause) (increase(strake_block_mismatches_total{cause=~"transient|map"}[1h])) > 0
          or sum by (instance, cause) (increase(strake_meta_reported_block_mismatches_total{cause=~"transient|map"}[1h])) > 0
        labels: {severity: ticket}
        annotations:
          summary: "a read got a wrong block although the stored one is right, which means a bug or bad hardware"
          action: "search the log of {{ $labels.instance }} for 'block mismatch'"
          runbook_url: '{{ or $externalLabels.strake_docs "docs" }}/runbook.md#strakewrongread'
      - alert: StrakeDeviceFailed
        expr: max by (cell) (strake_cell_conditions{kind=~"device_failed|device_refusing|device_unused"}) > 0
        for: 2m
        labels: {severity: ticket}
        annotations:
          summary: "cell {{ $labels.cell }}: {{ $value }} devices have failed or take no shards"
          action: "strake status"
          runbook_url: '{{ or $externalLabels.strake_docs "docs" }}/runbook.md#strakedevicefailed'
      - alert: StrakeDeviceSlow
        expr: max by (cell, device, server, path) (max_over_time(strake_cell_slow_device[4m])) > 0
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "cell {{ $labels.cell }}: device {{ $labels.device }} ({{ $labels.path }} on server {{ $labels.server }}) is slow"
          action: "check the drive; if it stays slow, strake device drain {{ $labels.device }}"
          runbook_url: '{{ or $externalLabels.strake_docs "docs" }}/runbook.md#strakedeviceslow'
      - alert: StrakeSpaceLow
        expr: max by (cell) (strake_cell_bytes{what="free"} / ignoring (what) strake_cell_bytes{what="total"}) < 0.2
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "cell {{ $labels.cell }}: less than 20 % of the space is free"
          action: "delete data or add devices"
          runbook_url: '{{ or $externalLabels.strake_docs "docs" }}/runbook.md#strakespacelow'
      - alert: StrakeTenantNearQuota
        expr: max by (cell, tenant_name, what) (strake_tenant_usage / strake_tenant_quota) > 0.9
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "cell {{ $labels.cell }}: tenant {{ $labels.tenant_name }} has used over 90 % of its quota of {{ $labels.what }}"
          action: "strake tenant show {{ $labels.tenant_name }}"
          runbook_url: '{{ or $externalLabels.strake_docs "docs" }}/runbook.md#straketenantnearquota'
      - alert: StrakeFileQuotaNear
        expr: max by (cell, file_system, kind, id, path, what) (strake_fs_usage / strake_fs_quota) > 0.9
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "cell {{ $labels.cell }}: {{ $labels.kind }} {{ or $labels.path $labels.id }} in {{ $labels.file_system }} has used over 90 % of its quota of {{ $labels.what }}"
          action: "strake fs quota ls {{ $labels.file_system }}"
          runbook_url: '{{ or $externalLabels.strake_docs "docs" }}/runbook.md#strakefilequotanear'
      - alert: StrakeWritesStalled
        expr: max by (cell) (strake_cell_conditions{kind=~"no_space|writes_blocked|recovery_blocked"}) > 0
        for: 2m
        labels: {severity: page}
        annotations:
          summary: "cell {{ $labels.cell }}: writes are refused or blocked"
          action: "strake status"
          runbook_url: '{{ or $externalLabels.strake_docs "docs" }}/runbook.md#strakewritesstalled'
      - alert: StrakeCellUnhealthy
        expr: max by (cell) (strake_cell_health) > 0
        for: 1h
        labels: {severity: ticket}
        annotations:
          summary: "cell {{ $labels.cell }}: status has reported a problem for an hour"
          action: "strake status"
          runbook_url: '{{ or $externalLabels.strake_docs "docs" }}/runbook.md#strakecellunhealthy'
  - name: strake-slo
    rules:
      - record: strake:slo_late:ratio5m
        expr: sum by (class) (rate(strake_slo_requests_total{met="no"}[5m])) / sum by (class) (rate(strake_slo_requests_total[5m]))
      - record: strake:slo_late:ratio1h
        expr: sum by (class) (rate(strake_slo_requests_total{met="no"}[1h])) / sum by (class) (rate(strake_slo_requests_total[1h]))
      - record: strake:slo_client_late:ratio5m
        expr: sum by (class) (rate(strake_slo_client_calls_total{met="no"}[5m])) / (sum by (class) (rate(strake_slo_client_calls_total[5m])) > 0)
      - record: strake:slo_client_late:ratio1h
        expr: sum by (class) (rate(strake_slo_client_calls_total{met="no"}[1h])) / (sum by (class) (rate(strake_slo_client_calls_total[1h])) > 0)
      - alert: StrakeObjectiveBurnsFast
        # A burn rate of 14 uses up a month's error budget in two days.
        expr: strake:slo_late:ratio5m > 0.14 and strake:slo_late:ratio1h > 0.14
        for: 2m
        labels: {severity: page}
        annotations:
          summary: "class {{ $labels.class }} misses its latency objective 14 times faster than allowed"
          description: >-
            Late in the last 5 minutes: {{ $value | humanizePercentage }} at the servers, and
            {{ with printf "strake:slo_client_late:ratio5m{class=%q}" $labels.class | query }}{{ . | first | value | humanizePercentage }} at{{ else }}no figure from{{ end }} the clients.
          action: "strake explain class {{ $labels.class }}"
          runbook_url: '{{ or $externalLabels.strake_docs "docs" }}/runbook.md#strakeobjectiveburnsfast'
      - alert: StrakeObjectiveMissed
        expr: strake:slo_late:ratio1h > 0.01
        for: 30m
        labels: {severity: ticket}
        annotations:
          summary: "class {{ $labels.class }} missed its latency objective over the last hour"
          description: >-
            Late in the last hour: {{ $value | humanizePercentage }} at the servers, and
            {{ with printf "strake:slo_client_late:ratio1h{class=%q}" $labels.class | query }}{{ . | first | value | humanizePercentage }} at{{ else }}no figure from{{ end }} the clients.
          action: "strake slo; strake explain class {{ $labels.class }}"
          runbook_url: '{{ or $externalLabels.strake_docs "docs" }}/runbook.md#strakeobjectivemissed'
      - alert: StrakeObjectiveMissedAtClients
        # It does not page, because one tenant's overloaded node can cause it.
        expr: strake:slo_client_late:ratio1h > 0.01 unless strake:slo_late:ratio1h > 0.01
        for: 30m
        labels: {severity: ticket}
        annotations:
          summary: "applications miss the latency objective of class {{ $labels.class }}, although the servers do not"
          description: >-
            Late in the last hour: {{ $value | humanizePercentage }} at the clients, and
            {{ with printf "strake:slo_late:ratio1h{class=%q} >= 0" $labels.class | query }}{{ . | first | value | humanizePercentage }} at{{ else }}no figure from{{ end }} the servers.
          action: "strake slo"
          runbook_url: '{{ or $externalLabels.strake_docs "docs" }}/runbook.md#strakeobjectivemissedatclients'
  - name: strake-reservations
    rules:
      - alert: StrakeReservationNotMet
        # I/O is queued while its class is served less than its reservation.
        expr: >
          (sum by (instance, class, tenant, unit) (strake_reservation_per_second) > 0) * 0.95
          > on (instance, class, tenant, unit) strake_reservation_class_served_per_second
          and on (class) sum by (class) (strake_waiting) > 0
        for: 1m
        labels: {severity: ticket}
        annotations:
          summary: "reservations of tenant {{ $labels.tenant }} in class {{ $labels.class }} are not met while I/O is queued"
          action: "strake reserve ls; strake explain class {{ $labels.class }}"
          runbook_url: '{{ or $externalLabels.strake_docs "docs" }}/runbook.md#strakereservationnotmet'
      - alert: StrakeReservedBeyondCapacity
        # Bytes and operations compete for the same device time.
        expr: sum by (instance) ((strake_reserved_per_second > 0) / on (instance, unit) strake_capacity_per_second) > 1
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "reservations are {{ $value }} times the cell's capacity without its largest server"
          action: "strake reserve ls"
          runbook_url: '{{ or $externalLabels.strake_docs "docs" }}/runbook.md#strakereservedbeyondcapacity'
      - alert: StrakeDevicesUnmeasured
        expr: strake_devices_unmeasured > 0
        for: 1h
        labels: {severity: info}
        annotations:
          summary: "{{ $value }} devices were never measured and add no capacity for reservations"
          action: "strake server calibrate"
          runbook_url: '{{ or $externalLabels.strake_docs "docs" }}/runbook.md#strakedevicesunmeasured'
      - alert: StrakeCertificateExpires
        expr: (strake_certificate_expiry_timestamp_seconds - time()) / 86400 < 21
        for: 1h
        labels: {severity: ticket}
        annotations:
          summary: '{{ $labels.instance }}: its {{ $labels.certificate }} certificate expires in {{ printf "%.0f" $value }} days'
          action: "strake ca renew, and see its log for why renewal fails; for the CA: strake ca rotate"
          runbook_url: '{{ or $externalLabels.strake_docs "docs" }}/runbook.md#strakecertificateexpires'
  - name: strake-gpus
    rules:
      - alert: StrakeGPUsWaitForStorage
        # A job stalls while its node's GPUs are mostly idle. Its reads must take at least as long as it stalls: otherwise
        # its data loader is the cause. The agent and NVIDIA's DCGM exporter are matched by the host in their instance labels.
        expr: >
          label_replace(
            rate(strake_agent_stall_seconds_total[5m]) > 0.2
            and rate(strake_agent_read_seconds_total[5m]) >= rate(strake_agent_stall_seconds_total[5m]),
            "gpu_node", "$1", "instance", "(.+?)(:[0-9]+)?")
          and on (gpu_node) avg by (gpu_node) (
            label_replace(avg_over_time(DCGM_FI_DEV_GPU_UTIL[5m]), "gpu_node", "$1", "instance", "(.+?)(:[0-9]+)?")) < 60
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "the GPUs of {{ $labels.gpu_node }} are idle while job {{ $labels.job_name }} waits for data"
          action: "strake slo; strake top; strake reserve ls"
          runbook_url: '{{ or $externalLabels.strake_docs "docs" }}/runbook.md#strakegpuswaitforstorage'
  - name: strake-archives
    rules:
      - alert: StrakeArchiveOld
        expr: strake_archive_age_seconds > 3 * strake_archive_interval_seconds + 900
        for: 5m
        labels: {severity: page}
        annotations:
          summary: "the newest archive of {{ $labels.volume }} is {{ $value | humanizeDuration }} old"
          action: "strake policy ls"
          runbook_url: '{{ or $externalLabels.strake_docs "docs" }}/runbook.md#strakearchiveold'
      - alert: StrakePolicyFailing
        expr: strake_policy_failing == 1
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "the policy of {{ $labels.volume }} keeps failing"
          action: "strake policy ls"
          runbook_url: '{{ or $externalLabels.strake_docs "docs" }}/runbook.md#strakepolicyfailing'
      - alert: StrakeStandbyBehind
        expr: strake_standby_lag_seconds > 3 * strake_standby_interval_seconds + 900
        for: 5m
        labels: {severity: page}
        annotations:
          summary: "the replica of {{ $labels.volume }} is {{ $value | humanizeDuration }} behind"
          action: "strake standby ls"
          runbook_url: '{{ or $externalLabels.strake_docs "docs" }}/runbook.md#strakestandbybehind'
      - alert: StrakeStandbyFailing
        expr: strake_standby_failing == 1
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "the standby of {{ $labels.volume }} keeps failing"
          action: "strake standby ls"
          runbook_url: '{{ or $externalLabels.strake_docs "docs" }}/runbook.md#strakestandbyfailing'
  - name: strake-devices
    rules:
      - alert: StrakeRefuses
        expr: sum by (class, reason) (rate(strake_refused_total[5m])) > 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "requests of class {{ $labels.class }} are refused ({{ $labels.reason }})"
          action: "strake top"
          runbook_url: '{{ or $externalLabels.strake_docs "docs" }}/runbook.md#strakerefuses'
      - alert: StrakeServerDown
        expr: max(strake_servers{state="down"}) > 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $value }} chunk servers are down"
          action: "strake status; strake server ls"
          runbook_url: '{{ or $externalLabels.strake_docs "docs" }}/runbook.md#strakeserverdown'
      - alert: StrakeCollectorPauses
        expr: (rate(go_gc_pauses_seconds_sum[5m]) > 0.01 or rate(go_sched_pauses_total_gc_seconds_sum[5m]) > 0.01) and on (job, instance) strake_network_bytes_total
        for: 10m
        labels: {severity: info}
        annotations:
          summary: "garbage collection pauses {{ $labels.instance }} for more than 1 % of the time"
          runbook_url: '{{ or $externalLabels.strake_docs "docs" }}/runbook.md#strakecollectorpauses'
