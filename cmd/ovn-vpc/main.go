// Command ovn-vpc translates VPC specifications into OVN's northbound database.
package main

import "github.com/ovn-vpc/ovn-vpc/cmd/ovn-vpc/cli"

func main() { cli.Main() }
