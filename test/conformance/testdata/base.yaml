# The resources that the samples may refer to.
{apiVersion: ovn-vpc/v1, kind: VPC, metadata: {name: shop}, spec: {cidrs: [10.0.0.0/16, "fd00::/48"]}}
---
{apiVersion: ovn-vpc/v1, kind: ACL, metadata: {name: web, vpc: shop}, spec: {rules: [{protocol: tcp, ports: [80]}]}}
---
{apiVersion: ovn-vpc/v1, kind: Tier, metadata: {name: web, vpc: shop}, spec: {cidrs: [10.0.1.0/24, "fd00:0:0:1::/64"], acl: web}}
---
{apiVersion: ovn-vpc/v1, kind: Tier, metadata: {name: edge, vpc: shop}, spec: {cidrs: [10.0.9.0/24], acl: default-allow}}
---
{apiVersion: ovn-vpc/v1, kind: Attachment, metadata: {name: vpn, vpc: shop}, spec: {tier: edge, allowedAddresses: [172.16.0.0/16]}}
