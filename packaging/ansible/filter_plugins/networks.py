"""Filters for IP prefixes. Those of the collection ansible.utils would need more than ansible-core."""

import ipaddress


def overlapping(prefixes, prefix):
    """Return the members of prefixes that have an address in common with prefix."""
    network = ipaddress.ip_network(prefix, strict=False)
    return [other for other in prefixes if network.overlaps(ipaddress.ip_network(other, strict=False))]


class FilterModule:
    def filters(self):
        return {"overlapping": overlapping}
