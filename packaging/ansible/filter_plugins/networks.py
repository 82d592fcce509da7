"""Filters for IP prefixes. Those of the collection ansible.utils would need more than ansible-core."""

import contextlib
import ipaddress


def overlapping(prefixes, prefix):
    """Return the members of prefixes that have an address in common with prefix."""
    network = ipaddress.ip_network(prefix, strict=False)
    return [other for other in prefixes if network.overlaps(ipaddress.ip_network(other, strict=False))]


def parse_prefixes(texts):
    """Return those texts that are an IP address or prefix, as networks. Host names are left out."""
    prefixes = []
    for text in texts:
        with contextlib.suppress(ValueError):
            prefixes.append(ipaddress.ip_network(str(text), strict=False))
    return prefixes


def blocking(spec, addresses):
    """Return the spec of an ExternalNetwork, with those addresses or prefixes added to blockedPrefixes that the list does not cover."""
    listed = spec.get("blockedPrefixes")
    if not isinstance(listed, list):
        return spec  # "ovn-vpc validate" reports the mistake, as it does for an invalid entry.

    blocked = parse_prefixes(listed)
    added = []
    for version in (4, 6):
        wanted = [p for p in parse_prefixes(addresses) if p.version == version and not p.is_loopback]
        missing = [p for p in wanted if not any(b.version == version and p.subnet_of(b) for b in blocked)]
        added += [str(p) for p in ipaddress.collapse_addresses(missing)]
    return {**spec, "blockedPrefixes": list(listed) + added}


class FilterModule:
    def filters(self):
        return {"blocking": blocking, "overlapping": overlapping}
