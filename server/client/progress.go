package client

import (
	"net/http"
	"net/http/httptrace"
	"net/textproto"

	"github.com/ovn-vpc/ovn-vpc/internal/progress"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// requestProgress asks the server for interim responses if the request's context has an observer,
// and reports them to it.
func requestProgress(req *http.Request) *http.Request {
	ctx := req.Context()
	if !progress.IsObserved(ctx) {
		return req
	}

	req.Header.Set(api.HeaderPrefer, api.PreferProcessing)
	report := func(status int, header textproto.MIMEHeader) error {
		if text := header.Get(api.HeaderProgress); status == http.StatusProcessing && text != "" {
			progress.Report(ctx, "%s", text)
		}
		return nil
	}
	return req.WithContext(httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{Got1xxResponse: report}))
}
