--- # examples/dns/vpc.yaml
apiVersion: ovn-vpc/v1
kind: VPC
metadata: {name: library}
spec:
  cidrs: [10.70.0.0/16]
  dns:
    enabled: true
    records:
      - {name: printer, addresses: [192.0.2.20]}
      - {name: git.example.com, addresses: [10.70.1.11]}
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: apps, vpc: library}
spec: {cidrs: [10.70.1.0/24], acl: default-allow}
---
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: vault, vpc: library}
spec: {cidrs: [10.70.2.0/24], acl: default-deny}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: app-1, vpc: library}
spec: {tier: apps, addresses: [10.70.1.11]}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: app-2, vpc: library}
spec: {tier: apps}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: vault-1, vpc: library}
spec: {tier: vault}
---
apiVersion: ovn-vpc/v1
kind: LoadBalancer
metadata: {name: wiki, vpc: library}
spec: {scheme: internal, tier: apps, listeners: [{port: 80}], backends: [app-1, app-2]}
