# yaml-language-server: $schema=../ovn-vpc.schema.json
# All traffic between the tier web and the public gateway passes the active firewall.
apiVersion: ovn-vpc/v1
kind: Route
metadata: {name: inspect, vpc: payments}
spec: {destination: 0.0.0.0/0, tiers: [web], nextHops: [{virtualIP: firewall}]}
