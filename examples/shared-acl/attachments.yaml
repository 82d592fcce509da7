# yaml-language-server: $schema=../ovn-vpc.schema.json
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: sales-1, vpc: office}
spec: {tier: sales}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: support-1, vpc: office}
spec: {tier: support}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: lab-1, vpc: office}
spec: {tier: lab}
