# yaml-language-server: $schema=../ovn-vpc.schema.json
apiVersion: ovn-vpc/v1
kind: Gateway
metadata: {name: corporate, vpc: erp}
spec:
  network: corporate
  type: private
  addresses: [192.168.200.10, "2001:db8:200::10"]
  routedTiers: [app]
  # The offices. The default next hop is the network's upstream router.
  routes:
    - {destination: 172.20.0.0/16}
    - {destination: "2001:db8:20::/48"}
