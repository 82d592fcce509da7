# yaml-language-server: $schema=../ovn-vpc.schema.json
# The guest runs on h1, and no other hypervisor may bind its interface.
apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: mover, vpc: fleet}
spec:
  tier: app
  chassis: h1
