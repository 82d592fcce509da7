# Prometheus alert rules for ovn-vpc. See docs/how-to/monitoring.md.
#
# The names of the scrape jobs must start with ovn-vpc-server and ovn-vpc-agent. Use one job for
# all servers of an installation.
groups:
  - name: ovn-vpc-server
    rules:
      - alert: OVNVPCServerDown
        expr: up{job=~"ovn-vpc-server.*"} == 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: Server {{ $labels.instance }} is down.
          description: Existing traffic is not affected. See journalctl -u ovn-vpc-server.

      - alert: OVNVPCServerMissing
        expr: absent(up{job=~"ovn-vpc-server.*"})
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Prometheus scrapes no ovn-vpc server.
          description: Add a scrape job named ovn-vpc-server.

      - alert: OVNVPCDatabaseDisconnected
        expr: ovn_vpc_nb_connected == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: Server {{ $labels.instance }} is not connected to the northbound database.
          description: Its API requests fail. Run ovn-vpc doctor.

      # A leader also hands over when it compacts its file, which each member does at most once in 10 minutes.
      - alert: OVNVPCDatabaseLeaderUnstable
        expr: max by (job, database) (increase(ovn_vpc_leader_changes_total[10m])) >= 5
        labels: {severity: warning}
        annotations:
          summary: The leader of the {{ $labels.database }} database changes again and again.
          description: Each election delays changes. Run ovn-vpc doctor as root on a central node, to check the members and the election timers.

      - alert: OVNVPCDatabaseMemberDown
        expr: max by (job, database, member) (ovn_vpc_database_member_connected) == 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: Member {{ $labels.member }} of the {{ $labels.database }} database is missing or has failed.
          description: Check that node and its disk space, and restart ovn-central there. Run ovn-vpc doctor.

      - alert: OVNVPCDatabaseCertificateExpiring
        expr: min by (job, member) (ovn_vpc_database_certificate_expiry_timestamp_seconds > 0) - time() < 30 * 86400
        labels: {severity: warning}
        annotations:
          summary: The certificate of {{ $labels.member }} expires within 30 days.
          description: Run the playbook, which renews it.

      - alert: OVNVPCBackupOld
        expr: time() - (ovn_vpc_backup_timestamp_seconds > 0) > 26 * 3600
        labels: {severity: warning}
        annotations:
          summary: The host of server {{ $labels.instance }} has missed its daily backup.
          description: See journalctl -u ovn-vpc-backup on that host.

      - alert: OVNVPCTokenFileFaulty
        expr: ovn_vpc_token_file_faulty == 1
        labels: {severity: warning}
        annotations:
          summary: The token file of server {{ $labels.instance }} is unreadable or has invalid lines.
          description: The affected credentials do not work, and the server would fail to restart. Its log names the cause.

      - alert: OVNVPCHighErrorRate
        expr: |
          sum by (job, instance) (rate(ovn_vpc_http_requests_total{route=~"/v1.*", code=~"5.."}[5m]))
            / sum by (job, instance) (rate(ovn_vpc_http_requests_total{route=~"/v1.*"}[5m])) > 0.05
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Server {{ $labels.instance }} fails {{ $value | humanizePercentage }} of API requests.
          description: Search its log for "request failed".

      - alert: OVNVPCServerPanicked
        expr: increase(ovn_vpc_panics_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: Server {{ $labels.instance }} had an internal error in the task {{ $labels.task }}.
          description: Search its log for "recovered from a panic", and report the defect.

  # These rules need the periodic probe, and so a server with the southbound database.
  - name: ovn-vpc-liveness
    rules:
      # A busy ovn-northd is not failed.
      - alert: OVNVPCNorthdFailed
        expr: max by (job) (ovn_vpc_northd_state{state="failed"}) == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: ovn-northd does not process changes.
          description: Existing traffic is not affected. Run ovn-vpc doctor.

      - alert: OVNVPCChassisUnresponsive
        expr: max by (job) (ovn_vpc_chassis_liveness{liveness="unresponsive"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} chassis do not apply changes."
          description: Run ovn-vpc get chassis.

      - alert: OVNVPCLivenessUnknown
        expr: ovn_vpc_northd_state{state="unknown"} == 1 and ignoring (state) ovn_vpc_probe_interval_seconds > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Server {{ $labels.instance }} cannot probe ovn-northd and the chassis.
          description: It does not notice their failures. Run ovn-vpc doctor.

  # Except for the drains, these rules need a server with the southbound database.
  - name: ovn-vpc-traffic
    rules:
      - alert: OVNVPCGatewaysDown
        expr: max by (job, network) (ovn_vpc_gateways{state="down"}) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} gateways on external network {{ $labels.network }} have no working path."
          description: Run ovn-vpc doctor.

      # Without this alert, a failure of the southbound database would only resolve the other alerts.
      - alert: OVNVPCGatewaysUnknown
        expr: min by (job, network) (ovn_vpc_gateways{state="unknown"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The state of {{ $value }} gateways on external network {{ $labels.network }} is unknown."
          description: Run ovn-vpc doctor, and check the server's connection to the southbound database.

      - alert: OVNVPCUplinkDown
        expr: max by (job, network, chassis) (ovn_vpc_uplink_state{state="down"}) == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: Chassis {{ $labels.chassis }} cannot reach external network {{ $labels.network }}.
          description: Run ovn-vpc get chassis.

      - alert: OVNVPCUplinkWithoutAgent
        expr: max by (job, network, chassis) (ovn_vpc_uplink_without_agent) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: No agent keeps the routes of external network {{ $labels.network }} on chassis {{ $labels.chassis }}.
          description: Routes cannot follow a failover. Run ovn-vpc doctor.

      - alert: OVNVPCChassisLeftDrained
        expr: max by (job, chassis) (ovn_vpc_chassis_drained{reason="maintenance"}) == 1
        for: 24h
        labels: {severity: warning}
        annotations:
          summary: Chassis {{ $labels.chassis }} has been drained for a day.
          description: When its maintenance is over, run ovn-vpc undrain.

      # Without a health check, a stopped guest always loses its share. That is its owner's choice.
      - alert: OVNVPCBackendsLoseConnections
        expr: max by (job) (ovn_vpc_backends_losing_connections{health_check="true"}) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} backends cannot serve, but still get connections."
          description: Run ovn-vpc doctor, and check that the server can write to the southbound database.

  # These rules need a server that can ask the agents.
  - name: ovn-vpc-conditions
    rules:
      - alert: OVNVPCChassisNotForwarding
        expr: max by (job, chassis) (ovn_vpc_chassis_condition_down{type="forwarding"}) == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: Open vSwitch on chassis {{ $labels.chassis }} forwards no packets.
          description: Run ovn-vpc doctor.

      - alert: OVNVPCChassisTunnelDown
        expr: max by (job, chassis) (ovn_vpc_chassis_condition_down{type="tunnel"}) == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: A tunnel of chassis {{ $labels.chassis }} is down.
          description: Run ovn-vpc doctor.

      - alert: OVNVPCChassisConntrackNearlyFull
        expr: max by (job, chassis) (ovn_vpc_chassis_condition_down{type="conntrack"}) == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: The connection tracking table of chassis {{ $labels.chassis }} is nearly full.
          description: Run ovn-vpc doctor.

      - alert: OVNVPCChassisWithoutMeters
        expr: max by (job, chassis) (ovn_vpc_chassis_condition_down{type="meters"}) == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: Chassis {{ $labels.chassis }} has no meters, so its rate limits do not work.
          description: Run ovn-vpc doctor.

      - alert: OVNVPCChassisDNSUpstreamDown
        expr: max by (job, chassis) (ovn_vpc_chassis_condition_down{type="dns-upstream"}) == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: No upstream DNS server answers chassis {{ $labels.chassis }}.
          description: Run ovn-vpc doctor.

  - name: ovn-vpc-drift
    rules:
      - alert: OVNVPCDrift
        expr: max by (job, vpc) (ovn_vpc_drift_findings) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The OVN rows of {{ or $labels.vpc "the shared resources" }} differ from the specs.
          description: Run ovn-vpc drift.

      - alert: OVNVPCDriftCheckFailing
        expr: max by (job, vpc) (ovn_vpc_drift_check_failing) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The drift check or repair of {{ or $labels.vpc "the shared resources" }} fails.
          description: See GET /v1/drift/summary, or search the server log for "drift check failed".

      # The first pass can take an hour in a large installation, so it counts as late only after errors.
      - alert: OVNVPCDriftCheckStale
        expr: |
          time() - ovn_vpc_drift_last_check_timestamp_seconds
            > ovn_vpc_drift_check_interval_seconds + 2 * ovn_vpc_drift_last_check_duration_seconds + 900
          and (ovn_vpc_drift_last_check_timestamp_seconds > 0 or increase(ovn_vpc_drift_check_errors_total[1h]) > 0)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Server {{ $labels.instance }} has not completed a drift check recently.
          description: See GET /v1/drift/summary, or search the server log for "drift check failed".

      - alert: OVNVPCRepeatedRepairs
        expr: sum by (job, vpc) (increase(ovn_vpc_drift_repairs_total[1h])) > 3
        labels: {severity: warning}
        annotations:
          summary: The OVN rows of {{ or $labels.vpc "the shared resources" }} are repaired again and again.
          description: Another tool, or a server of another version, keeps changing them. Search the server log for "drift finding".

  - name: ovn-vpc-failover
    rules:
      - alert: OVNVPCFailoverFailing
        expr: ovn_vpc_failover_failing == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Server {{ $labels.instance }} cannot react to failures (step {{ $labels.step }}).
          description: Failed uplinks or backends may keep their traffic. Search its log for "failover failed".

  - name: ovn-vpc-capacity
    rules:
      - alert: OVNVPCDatapathsNearLimit
        expr: max by (job) (ovn_vpc_vxlan_datapaths_used / ovn_vpc_vxlan_datapaths_limit) > 0.8
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanizePercentage }} of OVN's switches and routers are in use."
          description: New VPCs and tiers fail at the limit. Delete unused ones, or move from VXLAN to Geneve.

      # The next two rules ignore IPv6, whose free addresses would hide a shortage of IPv4 addresses.
      - alert: OVNVPCTierFull
        expr: sum by (job, vpc, tier) (min without (instance) (ovn_vpc_tier_addresses_free{cidr!~".*:.*"})) == 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Tier {{ $labels.vpc }}/{{ $labels.tier }} has no free IPv4 address.
          description: Grow its CIDR, or delete unused attachments.

      - alert: OVNVPCExternalAddressesLow
        expr: sum by (job, network) (min without (instance) (ovn_vpc_external_network_addresses_free{cidr!~".*:.*"})) < 5
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: External network {{ $labels.network }} has {{ $value }} free IPv4 addresses.
          description: Extend its pools, or release unused floating IPs.

  - name: ovn-vpc-agent
    rules:
      - alert: OVNVPCAgentDown
        expr: up{job=~"ovn-vpc-agent.*"} == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Agent {{ $labels.instance }} is down.
          description: On its hypervisor, new attachments are not plugged, and VPCs' resolvers do not answer. See journalctl -u ovn-vpc-agent.

      - alert: OVNVPCAgentDisconnected
        expr: ovn_vpc_agent_connected == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Agent {{ $labels.instance }} is not connected to the southbound database.
          description: New attachments are not plugged on its hypervisor. See journalctl -u ovn-vpc-agent.

      - alert: OVNVPCAgentCertificateExpiring
        expr: (ovn_vpc_agent_certificate_expiry_timestamp_seconds > 0) - time() < 30 * 86400
        labels: {severity: warning}
        annotations:
          summary: The certificate of agent {{ $labels.instance }} expires within 30 days.
          description: Run the playbook, which renews it.

      - alert: OVNVPCAgentSilent
        expr: max by (job, chassis) (ovn_vpc_chassis_agent_answering) == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The agent on chassis {{ $labels.chassis }} does not answer.
          description: Its guests may get no DNS answers and no new interfaces. Run ovn-vpc doctor.

      - alert: OVNVPCAgentFailing
        expr: ovn_vpc_agent_failing > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Agent {{ $labels.instance }} cannot plug {{ $value }} of its attachments.
          description: Run ovn-vpc agent status on its hypervisor.

      - alert: OVNVPCAgentPanicked
        expr: increase(ovn_vpc_agent_panics_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: Agent {{ $labels.instance }} had an internal error in the task {{ $labels.task }}.
          description: Search its log for "recovered from a panic", and report the defect.

      - alert: OVNVPCResolverFailing
        expr: ovn_vpc_agent_dns_failing_vpcs > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Agent {{ $labels.instance }} cannot run the resolvers of {{ $value }} of its VPCs.
          description: Their guests on this hypervisor may be unable to resolve names. See journalctl -u ovn-vpc-agent.
