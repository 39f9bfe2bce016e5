# Cell a has the fault from the third minute on; cell b never has it.
rule_files: [strake.rules.yml]
tests:
  - interval: 1m
    input_series:
      - {series: 'strake_archive_age_seconds{volume="late"}', values: '7200x10'}
      - {series: 'strake_archive_interval_seconds{volume="late"}', values: '1800x10'}
      - {series: 'strake_archive_age_seconds{volume="daily"}', values: '7200x10'}
      - {series: 'strake_archive_interval_seconds{volume="daily"}', values: '86400x10'}
    alert_rule_test:
      - alertname: StrakeArchiveOld
        eval_time: 8m
        exp_alerts:
          - exp_labels: {severity: page, volume: late}
            exp_annotations: {summary: "the newest archive of late is 2h 0m 0s old", action: "strake policy ls", runbook_url: "docs/runbook.md#strakearchiveold"}
  - interval: 1m
    input_series:
      - {series: 'strake_standby_lag_seconds{volume="late"}', values: '7200x20'}
      - {series: 'strake_standby_interval_seconds{volume="late"}', values: '600x20'}
      - {series: 'strake_standby_lag_seconds{volume="daily"}', values: '90000x20'}
      - {series: 'strake_standby_interval_seconds{volume="daily"}', values: '86700x20'}
      - {series: 'strake_standby_failing{volume="late"}', values: '1x20'}
      - {series: 'strake_standby_failing{volume="daily"}', values: '1x5 0x15'}
    alert_rule_test:
      - alertname: StrakeStandbyBehind
        eval_time: 8m
        exp_alerts:
          - exp_labels: {severity: page, volume: late}
            exp_annotations: {summary: "the replica of late is 2h 0m 0s behind", action: "strake standby ls", runbook_url: "docs/runbook.md#strakestandbybehind"}
      - alertname: StrakeStandbyFailing
        eval_time: 18m
        exp_alerts:
          - exp_labels: {severity: ticket, volume: late}
            exp_annotations: {summary: "the standby of late keeps failing", action: "strake standby ls", runbook_url: "docs/runbook.md#strakestandbyfailing"}
  - interval: 1m
    input_series:
      - {series: 'strake_cell_segments{cell="a",state="lost"}', values: '0 0 2x70'}
      - {series: 'strake_cell_segments{cell="b",state="lost"}', values: '0x72'}
    alert_rule_test:
      - alertname: StrakeDataLost
        eval_time: 2m
        exp_alerts: []
      - alertname: StrakeDataLost
        eval_time: 65m
        exp_alerts:
          - exp_labels: {severity: page, cell: a}
            exp_annotations: {summary: "cell a: 2 segments are unreadable", action: "strake status", runbook_url: "docs/runbook.md#strakedatalost"}
  - interval: 1m
    input_series:
      - {series: 'strake_cell_segments{cell="a",state="at_risk"}', values: '0 0 2x70'}
      - {series: 'strake_cell_segments{cell="b",state="at_risk"}', values: '0x72'}
    alert_rule_test:
      - alertname: StrakeDataAtRisk
        eval_time: 2m
        exp_alerts: []
      - alertname: StrakeDataAtRisk
        eval_time: 65m
        exp_alerts:
          - exp_labels: {severity: page, cell: a}
            exp_annotations: {summary: "cell a: 2 segments have no redundancy left", action: "strake rebuild status", runbook_url: "docs/runbook.md#strakedataatrisk"}
  - interval: 1m
    input_series:
      - {series: 'strake_cell_segments{cell="a",state="degraded"}', values: '0 0 2x70'}
      - {series: 'strake_cell_segments{cell="b",state="degraded"}', values: '0x72'}
    alert_rule_test:
      - alertname: StrakeDataDegraded
        eval_time: 2m
        exp_alerts: []
      - alertname: StrakeDataDegraded
        eval_time: 65m
        exp_alerts:
          - exp_labels: {severity: ticket, cell: a}
            exp_annotations: {summary: "cell a: 2 segments are missing shards", action: "strake rebuild status", runbook_url: "docs/runbook.md#strakedatadegraded"}
  - interval: 1m
    input_series:
      - {series: 'strake_cell_conditions{cell="a",kind="device_failed"}', values: '0 0 2x70'}
      - {series: 'strake_cell_conditions{cell="b",kind="device_failed"}', values: '0x72'}
    alert_rule_test:
      - alertname: StrakeDeviceFailed
        eval_time: 2m
        exp_alerts: []
      - alertname: StrakeDeviceFailed
        eval_time: 65m
        exp_alerts:
          - exp_labels: {severity: ticket, cell: a}
            exp_annotations: {summary: "cell a: 2 devices have failed or take no shards", action: "strake status", runbook_url: "docs/runbook.md#strakedevicefailed"}
  # Device 3 is slow again and again, and device 4 only once.
  - interval: 1m
    input_series:
      - {series: 'strake_cell_slow_device{cell="a",device="3",server="2",path="/d"}', values: '1 1 0 1 1 1 0 1x10'}
      - {series: 'strake_cell_slow_device{cell="a",device="4",server="2",path="/e"}', values: '1 1 0x15'}
    alert_rule_test:
      - alertname: StrakeDeviceSlow
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: ticket, cell: a, device: "3", server: "2", path: /d}
            exp_annotations: {summary: "cell a: device 3 (/d on server 2) is slow", action: "check the drive; if it stays slow, strake device drain 3", runbook_url: "docs/runbook.md#strakedeviceslow"}
  - interval: 1m
    input_series:
      - {series: 'strake_cell_bytes{cell="a",what="free"}', values: '50 50 10x70'}
      - {series: 'strake_cell_bytes{cell="a",what="total"}', values: '100x72'}
      - {series: 'strake_cell_bytes{cell="b",what="free"}', values: '50x72'}
      - {series: 'strake_cell_bytes{cell="b",what="total"}', values: '100x72'}
    alert_rule_test:
      - alertname: StrakeSpaceLow
        eval_time: 2m
        exp_alerts: []
      - alertname: StrakeSpaceLow
        eval_time: 65m
        exp_alerts:
          - exp_labels: {severity: ticket, cell: a}
            exp_annotations: {summary: "cell a: less than 20 % of the space is free", action: "delete data or add devices", runbook_url: "docs/runbook.md#strakespacelow"}
  - interval: 1m
    input_series:
      - {series: 'strake_tenant_usage{cell="a",tenant_name="vision",what="charged_bytes"}', values: '50 50 95x70'}
      - {series: 'strake_tenant_quota{cell="a",tenant_name="vision",what="charged_bytes"}', values: '100x72'}
      - {series: 'strake_tenant_usage{cell="a",tenant_name="vision",what="bytes"}', values: '50x72'}
      - {series: 'strake_tenant_quota{cell="a",tenant_name="vision",what="bytes"}', values: '100x72'}
      - {series: 'strake_tenant_usage{cell="a",tenant_name="speech",what="bytes"}', values: '500x72'}
    alert_rule_test:
      - alertname: StrakeTenantNearQuota
        eval_time: 2m
        exp_alerts: []
      - alertname: StrakeTenantNearQuota
        eval_time: 65m
        exp_alerts:
          - exp_labels: {severity: ticket, cell: a, tenant_name: vision, what: charged_bytes}
            exp_annotations: {summary: "cell a: tenant vision has used over 90 % of its quota of charged_bytes", action: "strake tenant show vision", runbook_url: "docs/runbook.md#straketenantnearquota"}
  - interval: 1m
    input_series:
      - {series: 'strake_fs_usage{cell="a",file_system="default/home",kind="directory",path="/vision",what="bytes"}', values: '50 50 95x70'}
      - {series: 'strake_fs_quota{cell="a",file_system="default/home",kind="directory",path="/vision",what="bytes"}', values: '100x72'}
      - {series: 'strake_fs_usage{cell="a",file_system="default/home",kind="user",id="1001",what="names"}', values: '50 50 100x70'}
      - {series: 'strake_fs_quota{cell="a",file_system="default/home",kind="user",id="1001",what="names"}', values: '100x72'}
      - {series: 'strake_fs_usage{cell="a",file_system="default/home",kind="group",id="1001",what="names"}', values: '50x72'}
      - {series: 'strake_fs_quota{cell="a",file_system="default/home",kind="group",id="1001",what="names"}', values: '100x72'}
    alert_rule_test:
      - alertname: StrakeFileQuotaNear
        eval_time: 2m
        exp_alerts: []
      - alertname: StrakeFileQuotaNear
        eval_time: 65m
        exp_alerts:
          - exp_labels: {severity: ticket, cell: a, file_system: default/home, kind: directory, path: /vision, what: bytes}
            exp_annotations: {summary: "cell a: directory /vision in default/home has used over 90 % of its quota of bytes", action: "strake fs quota ls default/home", runbook_url: "docs/runbook.md#strakefilequotanear"}
          - exp_labels: {severity: ticket, cell: a, file_system: default/home, kind: user, id: "1001", what: names}
            exp_annotations: {summary: "cell a: user 1001 in default/home has used over 90 % of its quota of names", action: "strake fs quota ls default/home", runbook_url: "docs/runbook.md#strakefilequotanear"}
  - interval: 1m
    input_series:
      - {series: 'strake_cell_conditions{cell="a",kind="no_space"}', values: '0 0 2x70'}
      - {series: 'strake_cell_conditions{cell="b",kind="no_space"}', values: '0x72'}
    alert_rule_test:
      - alertname: StrakeWritesStalled
        eval_time: 2m
        exp_alerts: []
      - alertname: StrakeWritesStalled
        eval_time: 65m
        exp_alerts:
          - exp_labels: {severity: page, cell: a}
            exp_annotations: {summary: "cell a: writes are refused or blocked", action: "strake status", runbook_url: "docs/runbook.md#strakewritesstalled"}
  - interval: 1m
    input_series:
      - {series: 'strake_cell_health{cell="a"}', values: '0 0 2x70'}
      - {series: 'strake_cell_health{cell="b"}', values: '0x72'}
    alert_rule_test:
      - alertname: StrakeCellUnhealthy
        eval_time: 2m
        exp_alerts: []
      - alertname: StrakeCellUnhealthy
        eval_time: 65m
        exp_alerts:
          - exp_labels: {severity: ticket, cell: a}
            exp_annotations: {summary: "cell a: status has reported a problem for an hour", action: "strake status", runbook_url: "docs/runbook.md#strakecellunhealthy"}
  - interval: 1m
    input_series:
      - {series: 'strake_cell_leader{cell="a",instance="a1"}', values: '1 1 0x10'}
      - {series: 'strake_cell_leader{cell="b",instance="b1"}', values: '1x12'}
      - {series: 'strake_cell_leader{cell="b",instance="b2"}', values: '0x12'}
      - {series: 'strake_meta_leading{instance="b1"}', values: '1x12'}
    alert_rule_test:
      - alertname: StrakeNoLeader
        eval_time: 2m
        exp_alerts: []
      - alertname: StrakeNoLeader
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: page, cell: a}
            exp_annotations: {summary: "cell a: no metadata leader", action: "start a majority of the metadata servers", runbook_url: "docs/runbook.md#strakenoleader"}
  - interval: 1m
    input_series:
      - {series: 'strake_cell_leader{cell="a",instance="a1"}', values: '1 1 stale'}
      - {series: 'strake_cell_leader{cell="b",instance="b1"}', values: '1x12'}
      - {series: 'strake_cell_leader{cell="b",instance="b2"}', values: '0x12'}
      - {series: 'strake_meta_leading{instance="b1"}', values: '1x12'}
    alert_rule_test:
      - alertname: StrakeNoLeader
        eval_time: 2m
        exp_alerts: []
      - alertname: StrakeNoLeader
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: page, cell: a}
            exp_annotations: {summary: "cell a: no metadata leader", action: "start a majority of the metadata servers", runbook_url: "docs/runbook.md#strakenoleader"}
  - interval: 1m
    input_series:
      - {series: 'strake_meta_leading{instance="a1"}', values: '0x10'}
    alert_rule_test:
      - alertname: StrakeNoLeader
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: page}
            exp_annotations: {summary: "cell : no metadata leader", action: "start a majority of the metadata servers", runbook_url: "docs/runbook.md#strakenoleader"}
  - interval: 1m
    input_series:
      - {series: 'strake_reserved_per_second{instance="a1",unit="bytes"}', values: '200x10'}
      - {series: 'strake_capacity_per_second{instance="a1",unit="bytes"}', values: '100x10'}
      - {series: 'strake_reserved_per_second{instance="b1",unit="bytes"}', values: '50x10'}
      - {series: 'strake_capacity_per_second{instance="b1",unit="bytes"}', values: '100x10'}
    alert_rule_test:
      - alertname: StrakeReservedBeyondCapacity
        eval_time: 8m
        exp_alerts:
          - exp_labels: {severity: ticket, instance: a1}
            exp_annotations: {summary: "reservations are 2 times the cell's capacity without its largest server", action: "strake reserve ls", runbook_url: "docs/runbook.md#strakereservedbeyondcapacity"}
  - interval: 1m
    external_labels: {strake_docs: "https://git.example.com/docs"}
    input_series:
      - {series: 'strake_certificate_expiry_timestamp_seconds{instance="a1",certificate="own"}', values: '864000x90'}
      - {series: 'strake_certificate_expiry_timestamp_seconds{instance="b1",certificate="own"}', values: '5184000x90'}
    alert_rule_test:
      - alertname: StrakeCertificateExpires
        eval_time: 70m
        exp_alerts:
          - exp_labels: {severity: ticket, instance: a1, certificate: own}
            exp_annotations:
              summary: "a1: its own certificate expires in 10 days"
              action: "strake ca renew, and see its log for why renewal fails; for the CA: strake ca rotate"
              runbook_url: "https://git.example.com/docs/runbook.md#strakecertificateexpires"
  - interval: 1m
    input_series:
      - {series: 'go_sched_pauses_total_gc_seconds_sum{job="strake",instance="a1"}', values: '0+6x20'}
      - {series: 'strake_network_bytes_total{job="strake",instance="a1",direction="in"}', values: '0x20'}
      - {series: 'go_sched_pauses_total_gc_seconds_sum{job="other",instance="b1"}', values: '0+6x20'}
    alert_rule_test:
      - alertname: StrakeCollectorPauses
        eval_time: 18m
        exp_alerts:
          - exp_labels: {severity: info, job: strake, instance: a1}
            exp_annotations: {summary: "garbage collection pauses a1 for more than 1 % of the time", runbook_url: "docs/runbook.md#strakecollectorpauses"}
  # Only the first node's GPUs wait for storage. The second has a slow data loader, the third keeps up, and the fourth has no work.
  - interval: 1m
    input_series:
      - {series: 'strake_agent_stall_seconds_total{instance="waits:9420",job_name="j"}', values: '0+60x30'}
      - {series: 'strake_agent_read_seconds_total{instance="waits:9420",job_name="j"}', values: '0+120x30'}
      - {series: 'DCGM_FI_DEV_GPU_UTIL{instance="waits:9400",gpu="0"}', values: '20x30'}
      - {series: 'DCGM_FI_DEV_GPU_UTIL{instance="waits:9400",gpu="1"}', values: '70x30'}
      - {series: 'strake_agent_stall_seconds_total{instance="decodes:9420",job_name="j"}', values: '0+60x30'}
      - {series: 'strake_agent_read_seconds_total{instance="decodes:9420",job_name="j"}', values: '0+6x30'}
      - {series: 'DCGM_FI_DEV_GPU_UTIL{instance="decodes:9400",gpu="0"}', values: '20x30'}
      - {series: 'strake_agent_stall_seconds_total{instance="busy:9420",job_name="j"}', values: '0+60x30'}
      - {series: 'strake_agent_read_seconds_total{instance="busy:9420",job_name="j"}', values: '0+120x30'}
      - {series: 'DCGM_FI_DEV_GPU_UTIL{instance="busy:9400",gpu="0"}', values: '95x30'}
      - {series: 'strake_agent_stall_seconds_total{instance="idle:9420",job_name="j"}', values: '0+0x30'}
      - {series: 'strake_agent_read_seconds_total{instance="idle:9420",job_name="j"}', values: '0+0x30'}
      - {series: 'DCGM_FI_DEV_GPU_UTIL{instance="idle:9400",gpu="0"}', values: '0x30'}
    alert_rule_test:
      - alertname: StrakeGPUsWaitForStorage
        eval_time: 8m
        exp_alerts: []
      - alertname: StrakeGPUsWaitForStorage
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: ticket, instance: "waits:9420", gpu_node: waits, job_name: j}
            exp_annotations:
              summary: "the GPUs of waits are idle while job j waits for data"
              action: "strake slo; strake top; strake reserve ls"
              runbook_url: "docs/runbook.md#strakegpuswaitforstorage"
  # A damaged stored block is repaired, and raises no alert of its own.
  - interval: 1m
    input_series:
      - {series: 'strake_block_mismatches_total{instance="c1",cause="stored"}', values: '0+1x20'}
      - {series: 'strake_meta_reported_block_mismatches_total{instance="m1",cause="transient"}', values: '0x9 1x10'}
    alert_rule_test:
      - alertname: StrakeWrongRead
        eval_time: 8m
        exp_alerts: []
      - alertname: StrakeWrongRead
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: ticket, instance: m1, cause: transient}
            exp_annotations:
              summary: "a read got a wrong block although the stored one is right, which means a bug or bad hardware"
              action: "search the log of m1 for 'block mismatch'"
              runbook_url: "docs/runbook.md#strakewrongread"
  # Each class is named for the side that finds it late. The clients of "old" report nothing, and "cached" reaches no server.
  - interval: 1m
    input_series:
      - {series: 'strake_slo_requests_total{class="neither", met="yes"}', values: '0+100x40'}
      - {series: 'strake_slo_requests_total{class="neither", met="no"}', values: '0+0x40'}
      - {series: 'strake_slo_client_calls_total{class="neither", met="yes"}', values: '0+995x40'}
      - {series: 'strake_slo_client_calls_total{class="neither", met="no"}', values: '0+5x40'}
      - {series: 'strake_slo_requests_total{class="clients", met="yes"}', values: '0+995x40'}
      - {series: 'strake_slo_requests_total{class="clients", met="no"}', values: '0+5x40'}
      - {series: 'strake_slo_client_calls_total{class="clients", met="yes"}', values: '0+95x40'}
      - {series: 'strake_slo_client_calls_total{class="clients", met="no"}', values: '0+5x40'}
      - {series: 'strake_slo_requests_total{class="both", met="yes"}', values: '0+80x40'}
      - {series: 'strake_slo_requests_total{class="both", met="no"}', values: '0+20x40'}
      - {series: 'strake_slo_client_calls_total{class="both", met="yes"}', values: '0+70x40'}
      - {series: 'strake_slo_client_calls_total{class="both", met="no"}', values: '0+30x40'}
      - {series: 'strake_slo_requests_total{class="old", met="yes"}', values: '0+98x40'}
      - {series: 'strake_slo_requests_total{class="old", met="no"}', values: '0+2x40'}
      - {series: 'strake_slo_client_calls_total{class="old", met="yes"}', values: '0+0x40'}
      - {series: 'strake_slo_client_calls_total{class="old", met="no"}', values: '0+0x40'}
      - {series: 'strake_slo_requests_total{class="cached", met="yes"}', values: '0+0x40'}
      - {series: 'strake_slo_requests_total{class="cached", met="no"}', values: '0+0x40'}
      - {series: 'strake_slo_client_calls_total{class="cached", met="yes"}', values: '0+90x40'}
      - {series: 'strake_slo_client_calls_total{class="cached", met="no"}', values: '0+10x40'}
    alert_rule_test:
      - alertname: StrakeObjectiveMissedAtClients
        eval_time: 35m
        exp_alerts:
          - exp_labels: {severity: ticket, class: clients}
            exp_annotations:
              summary: "applications miss the latency objective of class clients, although the servers do not"
              description: "Late in the last hour: 5% at the clients, and 0.5% at the servers."
              action: "strake slo"
              runbook_url: "docs/runbook.md#strakeobjectivemissedatclients"
          - exp_labels: {severity: ticket, class: cached}
            exp_annotations:
              summary: "applications miss the latency objective of class cached, although the servers do not"
              description: "Late in the last hour: 10% at the clients, and no figure from the servers."
              action: "strake slo"
              runbook_url: "docs/runbook.md#strakeobjectivemissedatclients"
      - alertname: StrakeObjectiveMissed
        eval_time: 35m
        exp_alerts:
          - exp_labels: {severity: ticket, class: both}
            exp_annotations:
              summary: "class both missed its latency objective over the last hour"
              description: "Late in the last hour: 20% at the servers, and 30% at the clients."
              action: "strake slo; strake explain class both"
              runbook_url: "docs/runbook.md#strakeobjectivemissed"
          - exp_labels: {severity: ticket, class: old}
            exp_annotations:
              summary: "class old missed its latency objective over the last hour"
              description: "Late in the last hour: 2% at the servers, and no figure from the clients."
              action: "strake slo; strake explain class old"
              runbook_url: "docs/runbook.md#strakeobjectivemissed"
      - alertname: StrakeObjectiveBurnsFast
        eval_time: 35m
        exp_alerts:
          - exp_labels: {severity: page, class: both}
            exp_annotations:
              summary: "class both misses its latency objective 14 times faster than allowed"
              description: "Late in the last 5 minutes: 20% at the servers, and 30% at the clients."
              action: "strake explain class both"
              runbook_url: "docs/runbook.md#strakeobjectiveburnsfast"
