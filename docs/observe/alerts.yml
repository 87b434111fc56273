# Alerts for rejoin nodes. `page` means that data is at risk and an operator must act now. `ticket` can wait.
# A device that is briefly offline is normal and raises no alert.
groups:
  - name: rejoin
    rules:
      - alert: RejoinStoreFailed
        expr: max by (instance) (rejoin_store_failed) > 0 or rejoin_unusable_spaces > 0
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }} cannot use the file of a space"
          do: "Run `rejoin doctor` on that machine. It names the file and the fix."
      - alert: RejoinDiskTakesNoChanges
        expr: increase(rejoin_commit_failures_total[15m]) > 0
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }} lost changes of {{ $labels.space }}: a commit failed"
          do: "Check for a full disk first. The writers got an error."
      - alert: RejoinChangesOnOneDevice
        expr: time() - rejoin_unsynced_since_timestamp_seconds > 3600
        for: 5m
        labels: { severity: page }
        annotations:
          summary: "Changes of {{ $labels.space }} are on {{ $labels.instance }} alone, the oldest for {{ $value | humanizeDuration }}"
          do: "They are lost if that disk fails. `rejoin peers` shows why the other devices lack them."
      - alert: RejoinDown
        expr: up{job="rejoin"} == 0
        for: 10m
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          do: "Check the process. No other alert of this node can fire while it is down."
      - alert: RejoinNeverInSync
        expr: min_over_time(rejoin_peers_connected[1h]) > 0 and max_over_time(rejoin_peers_in_sync[1h]) == 0
        for: 1h
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} is connected but never in sync for {{ $labels.space }}"
          do: "`rejoin status` shows the missing changes. Check for incompatible versions."
      - alert: RejoinPeerMissing
        expr: min_over_time(rejoin_peers_missing[1d]) > 0
        for: 6d
        labels: { severity: ticket }
        annotations:
          summary: "No reachable peer has seen {{ $value }} device(s) with {{ $labels.space }} for a week"
          do: "`rejoin peers` lists them. Do not count a lost device as a copy of your data."
      - alert: RejoinFileSetAside
        expr: rejoin_quarantined_files > 0
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "A damaged file is in quarantine on {{ $labels.instance }}"
          do: "`rejoin status` names it. Recover its changes with `rejoin salvage`, then delete it and check the disk."
      - alert: RejoinFull
        expr: rejoin_devices_waiting > 0
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} is full, and devices wait for their turn"
          do: "Start it with a higher `--connections`, or give it more memory and open files."
      - alert: RejoinCopiesMissing
        expr: sum by (job) (rejoin_fleet_missing_copies) > 0
        for: 30m
        labels: { severity: ticket }
        annotations:
          summary: "The fleet of {{ $labels.job }} lacks {{ $value }} copies of spaces"
          do: "`rejoin fleet status` names the hubs that are down. Start them, or remove a hub that is lost."
