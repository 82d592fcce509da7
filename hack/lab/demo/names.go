package demo

import (
	"context"
	"errors"
	"net/netip"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/model"
)

// Names holds the pages that a guest has fetched by name.
type Names struct{ VPCPage, InternetPage string }

// showNames fetches a page from the VPC's internal load balancer, and one from the lab's internet.
func (r *runner) showNames(ctx context.Context) (names Names, err error) {
	client, err := r.findGuest("www-1")
	if err != nil {
		return names, err
	}
	r.printLine("The agent on each hypervisor answers DNS queries at %s. It knows the names of the VPC,", model.ResolverIPv4())
	r.printLine("and forwards other queries to the DNS server of the external network.")
	if names.VPCPage, err = r.showPage(ctx, client, "http://api.site.internal:8080"); err != nil {
		return names, err
	}
	names.InternetPage, err = r.showPage(ctx, client, "http://"+lab.InternetName)
	return names, err
}

// showPage prints the page at url. It retries, because the agent may still be starting the VPC's resolver.
func (r *runner) showPage(ctx context.Context, client *guest, url string) (page string, err error) {
	r.printLine("\n%s fetches %s:", client.Name, url)
	resolver := netip.AddrPortFrom(model.ResolverIPv4(), model.DNSPort)
	var fetchErr error
	err = waitUntil(ctx, url+" responds", func(ctx context.Context) (bool, error) {
		page, fetchErr = client.hypervisor.FetchPage(ctx, client.Name, resolver, url)
		return fetchErr == nil, nil
	})
	if err != nil {
		return "", errors.Join(err, fetchErr)
	}
	page = strings.TrimSpace(page)
	r.printLine("  %s", page)
	return page, nil
}
