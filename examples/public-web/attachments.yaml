# yaml-language-server: $schema=../ovn-vpc.schema.json
# With chassis and plug, the agent creates a network namespace for each guest.
# Omit both fields if your virtual machine manager plugs the interfaces.
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: www-1, vpc: site}
spec: {tier: www, addresses: [10.100.1.11], chassis: hv1, plug: {type: netns, name: www-1}}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: www-2, vpc: site}
spec: {tier: www, addresses: [10.100.1.12], chassis: hv2, plug: {type: netns, name: www-2}}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: api-1, vpc: site}
spec: {tier: api, addresses: [10.100.2.11], chassis: hv1, plug: {type: netns, name: api-1}}
---
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: api-2, vpc: site}
spec: {tier: api, addresses: [10.100.2.12], chassis: hv2, plug: {type: netns, name: api-2}}
