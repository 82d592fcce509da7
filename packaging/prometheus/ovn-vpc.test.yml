# Unit tests for "promtool test rules". Each alert is checked shortly before and after it fires.
rule_files: [ovn-vpc.rules.yml]
tests:
  - interval: 1m
    input_series:
      - {series: 'up{job="ovn-vpc-server", instance="a"}', values: 1x4 0x60}
      - {series: 'up{job="ovn-vpc-server", instance="b"}', values: 1 0 1x60}
    alert_rule_test:
      - {alertname: OVNVPCServerDown, eval_time: 9m}
      - alertname: OVNVPCServerDown
        eval_time: 11m
        exp_alerts:
          - exp_labels: {job: ovn-vpc-server, instance: a, severity: critical}
            exp_annotations:
              summary: Server a is down.
              description: Existing traffic is not affected. See journalctl -u ovn-vpc-server.

  - interval: 1m
    input_series:
      - {series: 'up{job="ovn-vpc-server", instance="a"}', values: 1x4 stale}
      - {series: 'up{job="ovn-vpc-agent", instance="a"}', values: 1x60}
    alert_rule_test:
      - {alertname: OVNVPCServerMissing, eval_time: 15m}
      - alertname: OVNVPCServerMissing
        eval_time: 25m
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: Prometheus scrapes no ovn-vpc server.
              description: Add a scrape job named ovn-vpc-server.

  - interval: 1m
    input_series:
      - {series: 'ovn_vpc_nb_connected{job="ovn-vpc-server", instance="a"}', values: 1x4 0x60}
      - {series: 'ovn_vpc_nb_connected{job="ovn-vpc-server", instance="b"}', values: 1x60}
    alert_rule_test:
      - {alertname: OVNVPCDatabaseDisconnected, eval_time: 6m}
      - alertname: OVNVPCDatabaseDisconnected
        eval_time: 8m
        exp_alerts:
          - exp_labels: {job: ovn-vpc-server, instance: a, severity: critical}
            exp_annotations:
              summary: Server a is not connected to the northbound database.
              description: Its API requests fail. Run ovn-vpc doctor.

  # No server reaches member x. Only server a is cut off from member y.
  - interval: 1m
    input_series:
      - {series: 'ovn_vpc_database_member_connected{job="ovn-vpc-server", instance="a", database="northbound", member="x"}', values: 0x10}
      - {series: 'ovn_vpc_database_member_connected{job="ovn-vpc-server", instance="b", database="northbound", member="x"}', values: 0x10}
      - {series: 'ovn_vpc_database_member_connected{job="ovn-vpc-server", instance="a", database="northbound", member="y"}', values: 0x10}
      - {series: 'ovn_vpc_database_member_connected{job="ovn-vpc-server", instance="b", database="northbound", member="y"}', values: 1x10}
    alert_rule_test:
      - {alertname: OVNVPCDatabaseMemberDown, eval_time: 4m}
      - alertname: OVNVPCDatabaseMemberDown
        eval_time: 6m
        exp_alerts:
          - exp_labels: {job: ovn-vpc-server, database: northbound, member: x, severity: critical}
            exp_annotations:
              summary: Member x of the northbound database is missing or has failed.
              description: Check that node and its disk space, and restart ovn-central there. Run ovn-vpc doctor.

  # Two certificates expire after 30 days and 5 minutes. Member y and agent b have no certificate.
  - interval: 1m
    input_series:
      - {series: 'ovn_vpc_database_certificate_expiry_timestamp_seconds{job="ovn-vpc-server", instance="a", member="x"}', values: 2592300x10}
      - {series: 'ovn_vpc_database_certificate_expiry_timestamp_seconds{job="ovn-vpc-server", instance="a", member="y"}', values: 0x10}
      - {series: 'ovn_vpc_agent_certificate_expiry_timestamp_seconds{job="ovn-vpc-agent", instance="a"}', values: 2592300x10}
      - {series: 'ovn_vpc_agent_certificate_expiry_timestamp_seconds{job="ovn-vpc-agent", instance="b"}', values: 0x10}
    alert_rule_test:
      - {alertname: OVNVPCDatabaseCertificateExpiring, eval_time: 4m}
      - {alertname: OVNVPCAgentCertificateExpiring, eval_time: 4m}
      - alertname: OVNVPCDatabaseCertificateExpiring
        eval_time: 6m
        exp_alerts:
          - exp_labels: {job: ovn-vpc-server, member: x, severity: warning}
            exp_annotations:
              summary: The certificate of x expires within 30 days.
              description: Run the playbook, which renews it.
      - alertname: OVNVPCAgentCertificateExpiring
        eval_time: 6m
        exp_alerts:
          - exp_labels: {job: ovn-vpc-agent, instance: a, severity: warning}
            exp_annotations:
              summary: The certificate of agent a expires within 30 days.
              description: Run the playbook, which renews it.

  # Server a misses its second backup. Server b makes each backup, and server c has no timer.
  - interval: 5m
    input_series:
      - {series: 'ovn_vpc_backup_timestamp_seconds{job="ovn-vpc-server", instance="a"}', values: 60x330}
      - {series: 'ovn_vpc_backup_timestamp_seconds{job="ovn-vpc-server", instance="b"}', values: 60x299 90000x30}
      - {series: 'ovn_vpc_backup_timestamp_seconds{job="ovn-vpc-server", instance="c"}', values: 0x330}
    alert_rule_test:
      - {alertname: OVNVPCBackupOld, eval_time: 25h}
      - alertname: OVNVPCBackupOld
        eval_time: 27h
        exp_alerts:
          - exp_labels: {job: ovn-vpc-server, instance: a, severity: warning}
            exp_annotations:
              summary: The host of server a has missed its daily backup.
              description: See journalctl -u ovn-vpc-backup on that host.

  # The token file of server a gets an invalid line.
  - interval: 1m
    input_series:
      - {series: 'ovn_vpc_token_file_faulty{job="ovn-vpc-server", instance="a"}', values: 0 0 1 1}
    alert_rule_test:
      - {alertname: OVNVPCTokenFileFaulty, eval_time: 1m}
      - alertname: OVNVPCTokenFileFaulty
        eval_time: 3m
        exp_alerts:
          - exp_labels: {job: ovn-vpc-server, instance: a, severity: warning}
            exp_annotations:
              summary: The token file of server a is unreadable or has invalid lines.
              description: The affected credentials do not work, and the server would fail to restart. Its log names the cause.

  # Both servers see the three southbound members compact their files, one after the other.
  - interval: 1m
    input_series:
      - {series: 'ovn_vpc_leader_changes_total{job="ovn-vpc-server", instance="a", database="northbound"}', values: 0x15 2 4 6x30}
      - {series: 'ovn_vpc_leader_changes_total{job="ovn-vpc-server", instance="a", database="southbound"}', values: 0x15 1 2 3x30}
      - {series: 'ovn_vpc_leader_changes_total{job="ovn-vpc-server", instance="b", database="southbound"}', values: 0x15 1 2 3x30}
    alert_rule_test:
      - {alertname: OVNVPCDatabaseLeaderUnstable, eval_time: 17m}
      - alertname: OVNVPCDatabaseLeaderUnstable
        eval_time: 19m
        exp_alerts:
          - exp_labels: {job: ovn-vpc-server, database: northbound, severity: warning}
            exp_annotations:
              summary: The leader of the northbound database changes again and again.
              description: Each election delays changes. Run ovn-vpc doctor as root on a central node, to check the members and the election timers.
      - {alertname: OVNVPCDatabaseLeaderUnstable, eval_time: 30m}

  - interval: 1m
    input_series:
      - {series: 'ovn_vpc_http_requests_total{job="ovn-vpc-server", instance="a", route="/v1/vpcs", code="200"}', values: 0+9x60}
      - {series: 'ovn_vpc_http_requests_total{job="ovn-vpc-server", instance="a", route="/v1/apply", code="504"}', values: 0+1x60}
      - {series: 'ovn_vpc_http_requests_total{job="ovn-vpc-server", instance="b", route="/v1/vpcs", code="404"}', values: 0+9x60}
      - {series: 'ovn_vpc_http_requests_total{job="ovn-vpc-server", instance="b", route="/readyz", code="503"}', values: 0+9x60}
    alert_rule_test:
      - {alertname: OVNVPCHighErrorRate, eval_time: 9m}
      - alertname: OVNVPCHighErrorRate
        eval_time: 15m
        exp_alerts:
          - exp_labels: {job: ovn-vpc-server, instance: a, severity: warning}
            exp_annotations:
              summary: Server a fails 10% of API requests.
              description: Search its log for "request failed".

  - interval: 1m
    input_series:
      - {series: 'ovn_vpc_drift_findings{job="ovn-vpc-server", instance="a", vpc="shop"}', values: 3x60}
      - {series: 'ovn_vpc_drift_findings{job="ovn-vpc-server", instance="b", vpc="shop"}', values: 3x60}
      - {series: 'ovn_vpc_drift_findings{job="ovn-vpc-server", instance="a", vpc="lab"}', values: 1x5 0x60}
      - {series: 'ovn_vpc_drift_findings{job="ovn-vpc-server", instance="a"}', values: 1x60}
    alert_rule_test:
      - {alertname: OVNVPCDrift, eval_time: 14m}
      - alertname: OVNVPCDrift
        eval_time: 16m
        exp_alerts:
          - exp_labels: {job: ovn-vpc-server, vpc: shop, severity: warning}
            exp_annotations:
              summary: The OVN rows of shop differ from the specs.
              description: Run ovn-vpc drift.
          - exp_labels: {job: ovn-vpc-server, severity: warning}
            exp_annotations:
              summary: The OVN rows of the shared resources differ from the specs.
              description: Run ovn-vpc drift.

  - interval: 1m
    input_series:
      - {series: 'ovn_vpc_drift_check_failing{job="ovn-vpc-server", instance="a", vpc="shop"}', values: 1x60}
      - {series: 'ovn_vpc_drift_check_failing{job="ovn-vpc-server", instance="a", vpc="lab"}', values: 1x5 0x60}
    alert_rule_test:
      - {alertname: OVNVPCDriftCheckFailing, eval_time: 14m}
      - alertname: OVNVPCDriftCheckFailing
        eval_time: 16m
        exp_alerts:
          - exp_labels: {job: ovn-vpc-server, vpc: shop, severity: warning}
            exp_annotations:
              summary: The drift check or repair of shop fails.
              description: See GET /v1/drift/summary, or search the server log for "drift check failed".

  - interval: 1m
    input_series:
      - {series: 'ovn_vpc_drift_last_check_timestamp_seconds{job="ovn-vpc-server", instance="stuck"}', values: 60x80}
      - {series: 'ovn_vpc_drift_last_check_duration_seconds{job="ovn-vpc-server", instance="stuck"}', values: 10x80}
      - {series: 'ovn_vpc_drift_check_interval_seconds{job="ovn-vpc-server", instance="stuck"}', values: 300x80}
      - {series: 'ovn_vpc_drift_check_errors_total{job="ovn-vpc-server", instance="stuck"}', values: 0x80}
      - {series: 'ovn_vpc_drift_last_check_timestamp_seconds{job="ovn-vpc-server", instance="large"}', values: 60x80}
      - {series: 'ovn_vpc_drift_last_check_duration_seconds{job="ovn-vpc-server", instance="large"}', values: 3600x80}
      - {series: 'ovn_vpc_drift_check_interval_seconds{job="ovn-vpc-server", instance="large"}', values: 300x80}
      - {series: 'ovn_vpc_drift_check_errors_total{job="ovn-vpc-server", instance="large"}', values: 0x80}
      - {series: 'ovn_vpc_drift_last_check_timestamp_seconds{job="ovn-vpc-server", instance="starting"}', values: 0x80}
      - {series: 'ovn_vpc_drift_last_check_duration_seconds{job="ovn-vpc-server", instance="starting"}', values: 0x80}
      - {series: 'ovn_vpc_drift_check_interval_seconds{job="ovn-vpc-server", instance="starting"}', values: 300x80}
      - {series: 'ovn_vpc_drift_check_errors_total{job="ovn-vpc-server", instance="starting"}', values: 0x80}
      - {series: 'ovn_vpc_drift_last_check_timestamp_seconds{job="ovn-vpc-server", instance="failing"}', values: 0x80}
      - {series: 'ovn_vpc_drift_last_check_duration_seconds{job="ovn-vpc-server", instance="failing"}', values: 0x80}
      - {series: 'ovn_vpc_drift_check_interval_seconds{job="ovn-vpc-server", instance="failing"}', values: 300x80}
      - {series: 'ovn_vpc_drift_check_errors_total{job="ovn-vpc-server", instance="failing"}', values: 0+1x80}
    alert_rule_test:
      - {alertname: OVNVPCDriftCheckStale, eval_time: 34m}
      - alertname: OVNVPCDriftCheckStale
        eval_time: 40m
        exp_alerts:
          - exp_labels: {job: ovn-vpc-server, instance: stuck, severity: warning}
            exp_annotations:
              summary: Server stuck has not completed a drift check recently.
              description: See GET /v1/drift/summary, or search the server log for "drift check failed".
          - exp_labels: {job: ovn-vpc-server, instance: failing, severity: warning}
            exp_annotations:
              summary: Server failing has not completed a drift check recently.
              description: See GET /v1/drift/summary, or search the server log for "drift check failed".

  - interval: 1m
    input_series:
      - {series: 'ovn_vpc_drift_repairs_total{job="ovn-vpc-server", instance="a", vpc="shop"}', values: 0x20 1x10 2x60}
      - {series: 'ovn_vpc_drift_repairs_total{job="ovn-vpc-server", instance="b", vpc="shop"}', values: 0x40 1x10 2x60}
      - {series: 'ovn_vpc_drift_repairs_total{job="ovn-vpc-server", instance="a", vpc="lab"}', values: 0x20 1x60}
    alert_rule_test:
      - {alertname: OVNVPCRepeatedRepairs, eval_time: 40m}
      - alertname: OVNVPCRepeatedRepairs
        eval_time: 60m
        exp_alerts:
          - exp_labels: {job: ovn-vpc-server, vpc: shop, severity: warning}
            exp_annotations:
              summary: The OVN rows of shop are repaired again and again.
              description: Another tool, or a server of another version, keeps changing them. Search the server log for "drift finding".

  - interval: 1m
    input_series:
      - {series: 'ovn_vpc_vxlan_datapaths_used{job="ovn-vpc-server", instance="a"}', values: 3000x19 3600x60}
      - {series: 'ovn_vpc_vxlan_datapaths_limit{job="ovn-vpc-server", instance="a"}', values: 4000x80}
    alert_rule_test:
      - {alertname: OVNVPCDatapathsNearLimit, eval_time: 30m}
      - alertname: OVNVPCDatapathsNearLimit
        eval_time: 40m
        exp_alerts:
          - exp_labels: {job: ovn-vpc-server, severity: warning}
            exp_annotations:
              summary: 90% of OVN's switches and routers are in use.
              description: New VPCs and tiers fail at the limit. Delete unused ones, or move from VXLAN to Geneve.

  - interval: 1m
    input_series:
      - {series: 'ovn_vpc_tier_addresses_free{job="ovn-vpc-server", instance="a", vpc="shop", tier="web", cidr="10.0.1.0/24"}', values: 0x60}
      - {series: 'ovn_vpc_tier_addresses_free{job="ovn-vpc-server", instance="a", vpc="shop", tier="web", cidr="fd00::/64"}', values: 1000x60}
      - {series: 'ovn_vpc_tier_addresses_free{job="ovn-vpc-server", instance="a", vpc="shop", tier="db", cidr="10.0.2.0/24"}', values: 1x60}
    alert_rule_test:
      - {alertname: OVNVPCTierFull, eval_time: 14m}
      - alertname: OVNVPCTierFull
        eval_time: 16m
        exp_alerts:
          - exp_labels: {job: ovn-vpc-server, vpc: shop, tier: web, severity: warning}
            exp_annotations:
              summary: Tier shop/web has no free IPv4 address.
              description: Grow its CIDR, or delete unused attachments.

  - interval: 1m
    input_series:
      - {series: 'ovn_vpc_external_network_addresses_free{job="ovn-vpc-server", instance="a", network="public", cidr="203.0.113.0/24"}', values: 5x19 4x60}
      - {series: 'ovn_vpc_external_network_addresses_free{job="ovn-vpc-server", instance="b", network="public", cidr="203.0.113.0/24"}', values: 5x19 4x60}
    alert_rule_test:
      - {alertname: OVNVPCExternalAddressesLow, eval_time: 30m}
      - alertname: OVNVPCExternalAddressesLow
        eval_time: 40m
        exp_alerts:
          - exp_labels: {job: ovn-vpc-server, network: public, severity: warning}
            exp_annotations:
              summary: External network public has 4 free IPv4 addresses.
              description: Extend its pools, or release unused floating IPs.

  - interval: 1m
    input_series:
      - {series: 'up{job="ovn-vpc-agent", instance="a"}', values: 0x60}
      - {series: 'up{job="ovn-vpc-agent", instance="b"}', values: 1x60}
      - {series: 'up{job="ovn-vpc-server", instance="c"}', values: 0x60}
    alert_rule_test:
      - {alertname: OVNVPCAgentDown, eval_time: 4m}
      - alertname: OVNVPCAgentDown
        eval_time: 6m
        exp_alerts:
          - exp_labels: {job: ovn-vpc-agent, instance: a, severity: warning}
            exp_annotations:
              summary: Agent a is down.
              description: On its hypervisor, new attachments are not plugged, and VPCs' resolvers do not answer. See journalctl -u ovn-vpc-agent.

  - interval: 1m
    input_series:
      - {series: 'ovn_vpc_agent_connected{job="ovn-vpc-agent", instance="a"}', values: 0x60}
      - {series: 'ovn_vpc_agent_connected{job="ovn-vpc-agent", instance="b"}', values: 1x60}
    alert_rule_test:
      - {alertname: OVNVPCAgentDisconnected, eval_time: 4m}
      - alertname: OVNVPCAgentDisconnected
        eval_time: 6m
        exp_alerts:
          - exp_labels: {job: ovn-vpc-agent, instance: a, severity: warning}
            exp_annotations:
              summary: Agent a is not connected to the southbound database.
              description: New attachments are not plugged on its hypervisor. See journalctl -u ovn-vpc-agent.

  - interval: 1m
    input_series:
      - {series: 'ovn_vpc_chassis_agent_answering{job="ovn-vpc-server", instance="a", chassis="hv1"}', values: 0x60}
      - {series: 'ovn_vpc_chassis_agent_answering{job="ovn-vpc-server", instance="a", chassis="hv2"}', values: 0x60}
      - {series: 'ovn_vpc_chassis_agent_answering{job="ovn-vpc-server", instance="b", chassis="hv2"}', values: 1x60}
    alert_rule_test:
      - {alertname: OVNVPCAgentSilent, eval_time: 4m}
      - alertname: OVNVPCAgentSilent
        eval_time: 6m
        exp_alerts:
          - exp_labels: {job: ovn-vpc-server, chassis: hv1, severity: warning}
            exp_annotations:
              summary: The agent on chassis hv1 does not answer.
              description: Its guests may get no DNS answers and no new interfaces. Run ovn-vpc doctor.

  - interval: 1m
    input_series:
      - {series: 'ovn_vpc_agent_failing{job="ovn-vpc-agent", instance="a"}', values: 2x60}
      - {series: 'ovn_vpc_agent_failing{job="ovn-vpc-agent", instance="b"}', values: 0x60}
    alert_rule_test:
      - {alertname: OVNVPCAgentFailing, eval_time: 9m}
      - alertname: OVNVPCAgentFailing
        eval_time: 11m
        exp_alerts:
          - exp_labels: {job: ovn-vpc-agent, instance: a, severity: warning}
            exp_annotations:
              summary: Agent a cannot plug 2 of its attachments.
              description: Run ovn-vpc agent status on its hypervisor.

  - interval: 1m
    input_series:
      - {series: 'ovn_vpc_failover_failing{job="ovn-vpc-server", instance="a", step="backends"}', values: 0x4 1x60}
      - {series: 'ovn_vpc_failover_failing{job="ovn-vpc-server", instance="a", step="monitor"}', values: 0 1 0x60}
    alert_rule_test:
      - {alertname: OVNVPCFailoverFailing, eval_time: 9m}
      - alertname: OVNVPCFailoverFailing
        eval_time: 11m
        exp_alerts:
          - exp_labels: {job: ovn-vpc-server, instance: a, step: backends, severity: warning}
            exp_annotations:
              summary: Server a cannot react to failures (step backends).
              description: Failed uplinks or backends may keep their traffic. Search its log for "failover failed".

  - interval: 1m
    input_series:
      - {series: 'ovn_vpc_northd_state{job="ovn-vpc-server", instance="a", state="busy"}', values: 1x9 0x60}
      - {series: 'ovn_vpc_northd_state{job="ovn-vpc-server", instance="a", state="failed"}', values: 0x9 1x60}
      - {series: 'ovn_vpc_northd_state{job="ovn-vpc-server", instance="b", state="failed"}', values: 0x70}
    alert_rule_test:
      - {alertname: OVNVPCNorthdFailed, eval_time: 11m}
      - alertname: OVNVPCNorthdFailed
        eval_time: 13m
        exp_alerts:
          - exp_labels: {job: ovn-vpc-server, severity: critical}
            exp_annotations:
              summary: ovn-northd does not process changes.
              description: Existing traffic is not affected. Run ovn-vpc doctor.

  - interval: 1m
    input_series:
      - {series: 'ovn_vpc_chassis_liveness{job="ovn-vpc-server", instance="a", liveness="lagging"}', values: 3x70}
      - {series: 'ovn_vpc_chassis_liveness{job="ovn-vpc-server", instance="a", liveness="unresponsive"}', values: 0x4 2x60}
      - {series: 'ovn_vpc_chassis_liveness{job="ovn-vpc-server", instance="b", liveness="unresponsive"}', values: 0x4 2x60}
    alert_rule_test:
      - {alertname: OVNVPCChassisUnresponsive, eval_time: 9m}
      - alertname: OVNVPCChassisUnresponsive
        eval_time: 11m
        exp_alerts:
          - exp_labels: {job: ovn-vpc-server, severity: warning}
            exp_annotations:
              summary: 2 chassis do not apply changes.
              description: Run ovn-vpc get chassis.

  - interval: 1m
    input_series:
      - {series: 'ovn_vpc_gateways{job="ovn-vpc-server", instance="a", network="public", state="unknown"}', values: 5x70}
      - {series: 'ovn_vpc_gateways{job="ovn-vpc-server", instance="a", network="public", state="down"}', values: 0x4 3x60}
      - {series: 'ovn_vpc_gateways{job="ovn-vpc-server", instance="b", network="public", state="down"}', values: 0x4 3x60}
    alert_rule_test:
      - {alertname: OVNVPCGatewaysDown, eval_time: 6m}
      - alertname: OVNVPCGatewaysDown
        eval_time: 8m
        exp_alerts:
          - exp_labels: {job: ovn-vpc-server, network: public, severity: critical}
            exp_annotations:
              summary: 3 gateways on external network public have no working path.
              description: Run ovn-vpc doctor.
      - {alertname: OVNVPCGatewaysUnknown, eval_time: 14m}
      - alertname: OVNVPCGatewaysUnknown
        eval_time: 16m
        exp_alerts:
          - exp_labels: {job: ovn-vpc-server, network: public, severity: warning}
            exp_annotations:
              summary: The state of 5 gateways on external network public is unknown.
              description: Run ovn-vpc doctor, and check the server's connection to the southbound database.

  - interval: 1m
    input_series:
      - {series: 'ovn_vpc_uplink_without_agent{job="ovn-vpc-server", instance="a", network="public", chassis="hv1"}', values: 0x70}
      - {series: 'ovn_vpc_uplink_without_agent{job="ovn-vpc-server", instance="a", network="public", chassis="hv2"}', values: 0x4 1x60}
    alert_rule_test:
      - {alertname: OVNVPCUplinkWithoutAgent, eval_time: 9m}
      - alertname: OVNVPCUplinkWithoutAgent
        eval_time: 11m
        exp_alerts:
          - exp_labels: {job: ovn-vpc-server, network: public, chassis: hv2, severity: warning}
            exp_annotations:
              summary: No agent keeps the routes of external network public on chassis hv2.
              description: Routes cannot follow a failover. Run ovn-vpc doctor.

  # No agent runs on hv1.
  - interval: 1m
    input_series:
      - {series: 'ovn_vpc_uplink_state{job="ovn-vpc-server", instance="a", network="public", chassis="hv1", state="unknown"}', values: 1x70}
      - {series: 'ovn_vpc_uplink_state{job="ovn-vpc-server", instance="a", network="public", chassis="hv2", state="down"}', values: 0x4 1x60}
    alert_rule_test:
      - {alertname: OVNVPCUplinkDown, eval_time: 6m}
      - alertname: OVNVPCUplinkDown
        eval_time: 8m
        exp_alerts:
          - exp_labels: {job: ovn-vpc-server, network: public, chassis: hv2, severity: warning}
            exp_annotations:
              summary: Chassis hv2 cannot reach external network public.
              description: Run ovn-vpc get chassis.

  - interval: 4m
    input_series:
      - {series: 'ovn_vpc_chassis_drained{job="ovn-vpc-server", instance="a", network="public", chassis="hv1", reason="uplink-down"}', values: 1x400}
      - {series: 'ovn_vpc_chassis_drained{job="ovn-vpc-server", instance="a", network="public", chassis="hv2", reason="maintenance"}', values: 1x400}
      - {series: 'ovn_vpc_chassis_drained{job="ovn-vpc-server", instance="a", network="office", chassis="hv2", reason="maintenance"}', values: 1x400}
    alert_rule_test:
      - {alertname: OVNVPCChassisLeftDrained, eval_time: 23h}
      - alertname: OVNVPCChassisLeftDrained
        eval_time: 25h
        exp_alerts:
          - exp_labels: {job: ovn-vpc-server, chassis: hv2, severity: warning}
            exp_annotations:
              summary: Chassis hv2 has been drained for a day.
              description: When its maintenance is over, run ovn-vpc undrain.

  - interval: 1m
    input_series:
      - {series: 'ovn_vpc_backends_losing_connections{job="ovn-vpc-server", instance="a", health_check="false"}', values: 7x70}
      - {series: 'ovn_vpc_backends_losing_connections{job="ovn-vpc-server", instance="a", health_check="true"}', values: 0x4 2x60}
    alert_rule_test:
      - {alertname: OVNVPCBackendsLoseConnections, eval_time: 14m}
      - alertname: OVNVPCBackendsLoseConnections
        eval_time: 16m
        exp_alerts:
          - exp_labels: {job: ovn-vpc-server, severity: warning}
            exp_annotations:
              summary: 2 backends cannot serve, but still get connections.
              description: Run ovn-vpc doctor, and check that the server can write to the southbound database.

  # The probe of server b is disabled.
  - interval: 1m
    input_series:
      - {series: 'ovn_vpc_northd_state{job="ovn-vpc-server", instance="a", state="unknown"}', values: 0x4 1x60}
      - {series: 'ovn_vpc_probe_interval_seconds{job="ovn-vpc-server", instance="a"}', values: 20x70}
      - {series: 'ovn_vpc_northd_state{job="ovn-vpc-server", instance="b", state="unknown"}', values: 1x70}
      - {series: 'ovn_vpc_probe_interval_seconds{job="ovn-vpc-server", instance="b"}', values: 0x70}
    alert_rule_test:
      - {alertname: OVNVPCLivenessUnknown, eval_time: 19m}
      - alertname: OVNVPCLivenessUnknown
        eval_time: 21m
        exp_alerts:
          - exp_labels: {job: ovn-vpc-server, instance: a, state: unknown, severity: warning}
            exp_annotations:
              summary: Server a cannot probe ovn-northd and the chassis.
              description: It does not notice their failures. Run ovn-vpc doctor.

  - interval: 1m
    input_series:
      - {series: 'ovn_vpc_agent_dns_failing_vpcs{job="ovn-vpc-agent", instance="a"}', values: 2x60}
      - {series: 'ovn_vpc_agent_dns_failing_vpcs{job="ovn-vpc-agent", instance="b"}', values: 0x60}
    alert_rule_test:
      - {alertname: OVNVPCResolverFailing, eval_time: 4m}
      - alertname: OVNVPCResolverFailing
        eval_time: 6m
        exp_alerts:
          - exp_labels: {job: ovn-vpc-agent, instance: a, severity: warning}
            exp_annotations:
              summary: Agent a cannot run the resolvers of 2 of its VPCs.
              description: Their guests on this hypervisor may be unable to resolve names. See journalctl -u ovn-vpc-agent.

  - interval: 1m
    input_series:
      - {series: 'ovn_vpc_panics_total{job="ovn-vpc-server", instance="a", task="expiry"}', values: 0x4 1x70}
      - {series: 'ovn_vpc_panics_total{job="ovn-vpc-server", instance="b", task="expiry"}', values: 0x75}
    alert_rule_test:
      - {alertname: OVNVPCServerPanicked, eval_time: 4m}
      - alertname: OVNVPCServerPanicked
        eval_time: 6m
        exp_alerts:
          - exp_labels: {job: ovn-vpc-server, instance: a, task: expiry, severity: warning}
            exp_annotations:
              summary: Server a had an internal error in the task expiry.
              description: Search its log for "recovered from a panic", and report the defect.
      - {alertname: OVNVPCServerPanicked, eval_time: 70m}

  - interval: 1m
    input_series:
      - {series: 'ovn_vpc_agent_panics_total{job="ovn-vpc-agent", instance="a", task="dns-query"}', values: 0x4 1x70}
      - {series: 'ovn_vpc_agent_panics_total{job="ovn-vpc-agent", instance="b", task="dns-query"}', values: 0x75}
    alert_rule_test:
      - {alertname: OVNVPCAgentPanicked, eval_time: 4m}
      - alertname: OVNVPCAgentPanicked
        eval_time: 6m
        exp_alerts:
          - exp_labels: {job: ovn-vpc-agent, instance: a, task: dns-query, severity: warning}
            exp_annotations:
              summary: Agent a had an internal error in the task dns-query.
              description: Search its log for "recovered from a panic", and report the defect.
      - {alertname: OVNVPCAgentPanicked, eval_time: 70m}

  - interval: 1m
    input_series:
      - {series: 'ovn_vpc_chassis_condition_down{job="ovn-vpc-server", instance="a", chassis="hv1", type="forwarding"}', values: 1x60}
      - {series: 'ovn_vpc_chassis_condition_down{job="ovn-vpc-server", instance="a", chassis="hv1", type="tunnel"}', values: 1x60}
      - {series: 'ovn_vpc_chassis_condition_down{job="ovn-vpc-server", instance="a", chassis="hv1", type="conntrack"}', values: 1x60}
      - {series: 'ovn_vpc_chassis_condition_down{job="ovn-vpc-server", instance="a", chassis="hv1", type="meters"}', values: 1x60}
      - {series: 'ovn_vpc_chassis_condition_down{job="ovn-vpc-server", instance="a", chassis="hv1", type="dns-upstream"}', values: 1x60}
      - {series: 'ovn_vpc_chassis_condition_down{job="ovn-vpc-server", instance="a", chassis="hv2", type="tunnel"}', values: 0x60}
    alert_rule_test:
      - {alertname: OVNVPCChassisTunnelDown, eval_time: 1m}
      - alertname: OVNVPCChassisNotForwarding
        eval_time: 3m
        exp_alerts:
          - exp_labels: {job: ovn-vpc-server, chassis: hv1, severity: critical}
            exp_annotations:
              summary: Open vSwitch on chassis hv1 forwards no packets.
              description: Run ovn-vpc doctor.
      - alertname: OVNVPCChassisTunnelDown
        eval_time: 3m
        exp_alerts:
          - exp_labels: {job: ovn-vpc-server, chassis: hv1, severity: critical}
            exp_annotations:
              summary: A tunnel of chassis hv1 is down.
              description: Run ovn-vpc doctor.
      - alertname: OVNVPCChassisConntrackNearlyFull
        eval_time: 3m
        exp_alerts:
          - exp_labels: {job: ovn-vpc-server, chassis: hv1, severity: warning}
            exp_annotations:
              summary: The connection tracking table of chassis hv1 is nearly full.
              description: Run ovn-vpc doctor.
      - alertname: OVNVPCChassisWithoutMeters
        eval_time: 3m
        exp_alerts:
          - exp_labels: {job: ovn-vpc-server, chassis: hv1, severity: warning}
            exp_annotations:
              summary: Chassis hv1 has no meters, so its rate limits do not work.
              description: Run ovn-vpc doctor.
      - alertname: OVNVPCChassisDNSUpstreamDown
        eval_time: 3m
        exp_alerts:
          - exp_labels: {job: ovn-vpc-server, chassis: hv1, severity: warning}
            exp_annotations:
              summary: No upstream DNS server answers chassis hv1.
              description: Run ovn-vpc doctor.
