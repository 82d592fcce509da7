# yaml-language-server: $schema=../ovn-vpc.schema.json
apiVersion: ovn-vpc/v1
kind: VPC
metadata: {name: erp}
spec: {cidrs: [10.110.0.0/16, "2001:db8:110::/48"]}
---
apiVersion: ovn-vpc/v1
kind: ACL
metadata: {name: app, vpc: erp}
spec:
  rules:
    - {number: 10, protocol: tcp, ports: [443], cidrs: [172.20.0.0/16, "2001:db8:20::/48"]}
---
apiVersion: ovn-vpc/v1
kind: ACL
metadata: {name: db, vpc: erp}
spec:
  rules:
    - {number: 10, protocol: tcp, ports: [5432], tiers: [app]}
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: app, vpc: erp}
spec: {cidrs: [10.110.1.0/24, "2001:db8:110:1::/64"], acl: app}
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: db, vpc: erp}
spec: {cidrs: [10.110.2.0/24], acl: db}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: app-1, vpc: erp}
spec: {tier: app, addresses: [10.110.1.11, "2001:db8:110:1::11"]}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: db-1, vpc: erp}
spec: {tier: db}
