# yaml-language-server: $schema=../ovn-vpc.schema.json
# The tier db exchanges nothing with the public gateway, whatever its ACL allows.
apiVersion: ovn-vpc/v1
kind: Route
metadata: {name: private, vpc: payments}
spec: {destination: 0.0.0.0/0, tiers: [db], blackhole: true}
