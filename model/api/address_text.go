package api

import (
	"cmp"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"
)

// This file shortens the lists of addresses in a text for people. A rule that names a security group can
// concern a thousand scattered addresses, which nobody reads.

const (
	// maxListedAddresses is the length of the longest list that stays complete.
	maxListedAddresses = 20
	// keptAddresses is the number of items that a longer list keeps.
	keptAddresses = 8
)

// addressList matches addresses, prefixes and ranges, separated by commas. Unlike a port, each has a dot or a colon.
var addressList = regexp.MustCompile(`[0-9a-f]*[.:][-0-9a-f.:/]+(, [0-9a-f]*[.:][-0-9a-f.:/]+)+`)

// ShortenAddresses shortens each list of more than 20 addresses in a text such as "tcp 22 from 10.0.1.7, 10.0.1.9, ...".
// The list then has its widest items, followed by "and 95 more". ParseOpening rejects such a text, so it approves nothing.
func ShortenAddresses(text string) string {
	if strings.Count(text, ", ") < maxListedAddresses {
		return text
	}
	return addressList.ReplaceAllStringFunc(text, shortenAddressList)
}

// listedAddresses is an item of a list of addresses.
type listedAddresses struct {
	text   string
	widest netip.Prefix // the item itself, or the widest prefix of a range
}

// addressKind tells apart the addresses that must not hide each other. One host on the internet
// can matter more than a hundred private networks.
type addressKind struct{ isIPv4, isPrivate bool }

func (a listedAddresses) kind() addressKind {
	return addressKind{isIPv4: a.widest.Addr().Is4(), isPrivate: a.widest.Addr().IsPrivate()}
}

// narrowness is 0 for all addresses of a family, and 1 for a single address.
func (a listedAddresses) narrowness() float64 {
	return float64(a.widest.Bits()) / float64(a.widest.Addr().BitLen())
}

func shortenAddressList(list string) string {
	texts := strings.Split(list, ", ")
	if len(texts) <= maxListedAddresses {
		return list
	}

	var items []listedAddresses
	for _, text := range texts {
		r := parseAddressRange(text)
		if !r.IsValid() { // the list only looks like addresses
			return list
		}
		widest := slices.MinFunc(r.Prefixes(), func(a, b netip.Prefix) int { return cmp.Compare(a.Bits(), b.Bits()) })
		items = append(items, listedAddresses{text: text, widest: widest})
	}
	slices.SortStableFunc(items, func(a, b listedAddresses) int { return cmp.Compare(a.narrowness(), b.narrowness()) })

	// The widest item of each kind comes first, so that it is never cut.
	var leaders, others []string
	hasLeader := map[addressKind]bool{}
	for _, item := range items {
		if hasLeader[item.kind()] {
			others = append(others, item.text)
		} else {
			leaders = append(leaders, item.text)
			hasLeader[item.kind()] = true
		}
	}

	kept := slices.Concat(leaders, others)[:keptAddresses]
	return fmt.Sprintf("%s and %d more", strings.Join(kept, ", "), len(items)-keptAddresses)
}
