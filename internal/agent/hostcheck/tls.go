package hostcheck

import (
	"crypto/tls"
	"fmt"
	"strings"
	"time"

	"github.com/ovn-vpc/ovn-vpc/internal/doctor/check"
	"github.com/ovn-vpc/ovn-vpc/internal/tlsfiles"
)

// checkTLS is the check "tls" of Run. It checks the key and the certificates with which ovn-controller connects to
// the southbound database.
func (h *host) checkTLS(c *check.Result) {
	if !strings.Contains(h.remotes, "ssl:") {
		c.Summary = "the southbound connection does not use TLS"
		return
	}

	files := h.tls
	if files.PrivateKey == "" || files.Certificate == "" || files.CACert == "" {
		if h.controller == nil {
			c.Skip("ovn-controller does not answer, so its TLS files are unknown; name them with --private-key, --certificate and --ca-cert")
			return
		}
		c.AddFinding("add --ovn-controller-ssl-key, --ovn-controller-ssl-cert and --ovn-controller-ssl-ca-cert to OVN_CTL_OPTS "+
			"in /etc/default/ovn-host, and restart ovn-host", "ovn-controller lacks a private key, a certificate or a CA certificate")
		return
	}

	pair, err := tls.LoadX509KeyPair(files.Certificate, files.PrivateKey)
	if err != nil {
		c.AddFinding("install this host's certificate together with its own private key",
			"cannot use %s with %s: %s", files.Certificate, files.PrivateKey, err)
		return
	}

	leaf := pair.Leaf
	expiry := leaf.NotAfter.UTC().Format(time.DateOnly)
	c.Summary = fmt.Sprintf("%s, valid until %s", files.Certificate, expiry)
	reissue := "run the playbook, or issue a new certificate with the common name " + h.chassis

	if name := leaf.Subject.CommonName; name != h.chassis {
		// Without RBAC any name works. With it, the chassis check fails too.
		c.AddWarning(reissue, "%s has the common name %q, but southbound RBAC requires the chassis name %q", files.Certificate, name, h.chassis)
	}

	switch now := h.opts.Now; {
	case now.After(leaf.NotAfter):
		c.AddFinding(reissue, "%s expired on %s", files.Certificate, expiry)
		return
	case now.Before(leaf.NotBefore):
		c.AddFinding("correct the clock of this host", "%s is not valid before %s", files.Certificate, leaf.NotBefore.UTC().Format(time.RFC3339))
		return
	case now.Add(tlsfiles.ExpiryWarning).After(leaf.NotAfter):
		c.AddWarning(reissue, "%s expires on %s", files.Certificate, expiry)
	}

	// The CA file identifies the database. Another CA may have signed this host's certificate.
	if files.CACert == "none" {
		c.AddWarning("give ovn-controller the CA certificate", "the certificate of the southbound database is not verified")
	} else if _, err := tlsfiles.ReadPool(files.CACert); err != nil {
		c.AddFinding("install the certificate of the CA that signs for the southbound database", "%s", err)
	}
}
