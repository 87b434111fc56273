# `promtool test rules docs/observe/alerts-test.yml`: each alert fires when it should, and not in normal operation.
rule_files: [alerts.yml]
evaluation_interval: 1m
tests:
  - name: a change that waits for an hour, and one that is synced in time
    interval: 1m
    input_series:
      # The change is made at 600 s. Each sample has that time until the change syncs.
      - { series: 'rejoin_unsynced_since_timestamp_seconds{space="a1b2c3d4", instance="hub"}', values: "_x10 600x90 _x60" }
      - { series: 'rejoin_unsynced_since_timestamp_seconds{space="00000000", instance="hub"}', values: "_x10 600x50 _x100" }
    alert_rule_test:
      - { eval_time: 60m, alertname: RejoinChangesOnOneDevice, exp_alerts: [] }
      - eval_time: 80m
        alertname: RejoinChangesOnOneDevice
        exp_alerts:
          - exp_labels: { severity: page, space: a1b2c3d4, instance: hub }
            exp_annotations:
              summary: "Changes of a1b2c3d4 are on hub alone, the oldest for 1h 10m 0s"
              do: "They are lost if that disk fails. `rejoin peers` shows why the other devices lack them."
      - { eval_time: 120m, alertname: RejoinChangesOnOneDevice, exp_alerts: [] }
  - name: a store that fails, a disk that is full
    interval: 1m
    input_series:
      - { series: 'rejoin_store_failed{space="a1b2c3d4", instance="hub"}', values: "0x10 1x20" }
      - { series: 'rejoin_commit_failures_total{space="a1b2c3d4", instance="hub"}', values: "0x10 3x60" }
      - { series: 'up{job="rejoin", instance="hub"}', values: "1x60" }
    alert_rule_test:
      - { eval_time: 9m, alertname: RejoinStoreFailed, exp_alerts: [] }
      - { eval_time: 9m, alertname: RejoinDiskTakesNoChanges, exp_alerts: [] }
      - { eval_time: 50m, alertname: RejoinDiskTakesNoChanges, exp_alerts: [] }
      - { eval_time: 50m, alertname: RejoinDown, exp_alerts: [] }
      - eval_time: 13m
        alertname: RejoinStoreFailed
        exp_alerts:
          - exp_labels: { severity: page, instance: hub }
            exp_annotations:
              summary: "hub cannot use the file of a space"
              do: "Run `rejoin doctor` on that machine. It names the file and the fix."
      - eval_time: 13m
        alertname: RejoinDiskTakesNoChanges
        exp_alerts:
          - exp_labels: { severity: page, space: a1b2c3d4, instance: hub }
            exp_annotations:
              summary: "hub lost changes of a1b2c3d4: a commit failed"
              do: "Check for a full disk first. The writers got an error."
  - name: connected without ever agreeing, and a node that does both by turns
    interval: 1m
    input_series:
      - { series: 'rejoin_peers_connected{space="a1b2c3d4", instance="hub"}', values: "1x300" }
      - { series: 'rejoin_peers_in_sync{space="a1b2c3d4", instance="hub"}', values: "0x300" }
      - { series: 'rejoin_peers_connected{space="00000000", instance="hub"}', values: "1x300" }
      - { series: 'rejoin_peers_in_sync{space="00000000", instance="hub"}', values: "0x50 1 0x50 1 0x50 1 0x50 1 0x50 1 0x50" }
    alert_rule_test:
      - eval_time: 150m
        alertname: RejoinNeverInSync
        exp_alerts:
          - exp_labels: { severity: ticket, space: a1b2c3d4, instance: hub }
            exp_annotations:
              summary: "hub is connected but never in sync for a1b2c3d4"
              do: "`rejoin status` shows the missing changes. Check for incompatible versions."
  - name: a laptop over the weekend, and one that is gone
    interval: 1h
    input_series:
      - { series: 'rejoin_peers_missing{space="a1b2c3d4", instance="hub"}', values: "0x2 1x250" }
      - { series: 'rejoin_peers_missing{space="00000000", instance="hub"}', values: "0x2 1x63 0x100 1x63 0x30" }
    alert_rule_test:
      - { eval_time: 160h, alertname: RejoinPeerMissing, exp_alerts: [] }
      - eval_time: 200h
        alertname: RejoinPeerMissing
        exp_alerts:
          - exp_labels: { severity: ticket, space: a1b2c3d4, instance: hub }
            exp_annotations:
              summary: "No reachable peer has seen 1 device(s) with a1b2c3d4 for a week"
              do: "`rejoin peers` lists them. Do not count a lost device as a copy of your data."
  - name: a node that restarts, one that is down, and a damaged file
    interval: 1m
    input_series:
      - { series: 'up{job="rejoin", instance="hub"}', values: "1x10 0x30" }
      - { series: 'up{job="rejoin", instance="restarted"}', values: "1x10 0x5 1x30" }
      - { series: 'rejoin_quarantined_files{instance="hub"}', values: "0x10 1x30" }
    alert_rule_test:
      - { eval_time: 15m, alertname: RejoinDown, exp_alerts: [] }
      - { eval_time: 9m, alertname: RejoinFileSetAside, exp_alerts: [] }
      - eval_time: 30m
        alertname: RejoinDown
        exp_alerts:
          - exp_labels: { severity: page, job: rejoin, instance: hub }
            exp_annotations:
              summary: "hub does not answer"
              do: "Check the process. No other alert of this node can fire while it is down."
      - eval_time: 30m
        alertname: RejoinFileSetAside
        exp_alerts:
          - exp_labels: { severity: ticket, instance: hub }
            exp_annotations:
              summary: "A damaged file is in quarantine on hub"
              do: "`rejoin status` names it. Recover its changes with `rejoin salvage`, then delete it and check the disk."
  - name: a hub that stays full
    interval: 1m
    input_series:
      - { series: 'rejoin_devices_waiting{instance="hub"}', values: "3x30" }
      - { series: 'rejoin_devices_waiting{instance="briefly"}', values: "3x5 0x25" }
    alert_rule_test:
      - eval_time: 15m
        alertname: RejoinFull
        exp_alerts:
          - exp_labels: { severity: ticket, instance: hub }
            exp_annotations:
              summary: "hub is full, and devices wait for their turn"
              do: "Start it with a higher `--connections`, or give it more memory and open files."
  - name: a fleet that has lost a hub, and one whose hub restarts
    interval: 1m
    input_series:
      - { series: 'rejoin_fleet_missing_copies{job="rejoin", instance="east"}', values: "0x10 3x60 0x10" }
      - { series: 'rejoin_fleet_missing_copies{job="rejoin", instance="west"}', values: "0x10 4x60 0x10" }
      - { series: 'rejoin_fleet_missing_copies{job="restarted", instance="north"}', values: "0x40 9x15 0x25" }
    alert_rule_test:
      - { eval_time: 35m, alertname: RejoinCopiesMissing, exp_alerts: [] }
      - eval_time: 50m
        alertname: RejoinCopiesMissing
        exp_alerts:
          - exp_labels: { severity: ticket, job: rejoin }
            exp_annotations:
              summary: "The fleet of rejoin lacks 7 copies of spaces"
              do: "`rejoin fleet status` names the hubs that are down. Start them, or remove a hub that is lost."
      - { eval_time: 75m, alertname: RejoinCopiesMissing, exp_alerts: [] }
