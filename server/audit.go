package server

import (
	"net/http"
	"slices"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/ovn-vpc/ovn-vpc/internal/auditlog"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/server/auth"
)

// The access log is also the audit trail. While a handler runs, it notes what it has changed with the record
// methods below. When the request ends, requestLogger (middleware.go) adds describeWrite's attributes to its line.
// A server that is killed never writes that line, so the engine also logs its intent before each commit.

// maxLoggedBytes limits a text whose length a client controls. It exceeds the length of every valid path and resource ID.
const maxLoggedBytes = 256

// isWrite reports whether a route can change resources. The method does not tell, because plans and
// analyses also use POST. But exactly the writes offer a dry run.
func (rt *route) isWrite() bool {
	return slices.ContainsFunc(rt.params, func(p *huma.Param) bool { return p.Name == "dryRun" })
}

// isWrite reports whether a request is for a route that can change resources. It also works for a
// request that middleware has rejected.
func (routes *router) isWrite(r *http.Request) bool {
	_, pattern := routes.mux.Handler(r)
	return routes.writes[pattern]
}

// recordResult adds the result of a write to the request's log line. Every handler of a write must
// call it as soon as the engine returns, also after an error. The result may be nil.
func (c *requestContext) recordResult(result *api.Result) {
	_, info := withRequestInfo(c.request)
	info.result = result
}

// recordTarget adds the resource that a request is about to its log line. The path of a POST does not name it.
func (c *requestContext) recordTarget(id model.ID) {
	_, info := withRequestInfo(c.request)
	info.target = id
}

// recordChassis adds the chassis that a request is about to its log line.
func (c *requestContext) recordChassis(name string) {
	_, info := withRequestInfo(c.request)
	info.chassis = name
}

// describeRequest returns the attributes by which a reader matches the engine's lines with the request's line.
func (c *requestContext) describeRequest() auditlog.Request {
	_, info := withRequestInfo(c.request)
	return auditlog.Request{ID: c.id, Method: c.request.Method, Path: sanitize(c.request.URL.EscapedPath()), Chassis: sanitize(info.chassis)}
}

// describeWrite returns the log attributes of a write that has ended with a status.
func describeWrite(r *http.Request, info *requestInfo, status int) (attrs []any) {
	var write auditlog.Write
	if info.result != nil {
		write.Result = *info.result
	}
	write.Result.DryRun = r.URL.Query().Get("dryRun") == "true"

	switch {
	case status == http.StatusInternalServerError || status == http.StatusGatewayTimeout:
		write.Ending = auditlog.Uncertain
	case status >= http.StatusMultipleChoices:
		write.Ending = auditlog.Failed
	case info.result == nil: // better than to claim that nothing has changed
		write.Ending = auditlog.Uncertain
	}

	if write.Result.DryRun {
		attrs = append(attrs, "dryRun", true)
	}
	if info.target != (model.ID{}) {
		attrs = append(attrs, "resource", diag.TruncateTo(info.target.String(), maxLoggedBytes))
	}
	if info.chassis != "" {
		attrs = append(attrs, "chassis", sanitize(info.chassis))
	}
	return append(attrs, write.Attrs()...)
}

// sanitize prepares a part of a request for the log. It removes a token that was sent in the wrong place.
func sanitize(text string) string {
	if before, _, found := strings.Cut(text, auth.TokenPrefix); found {
		text = before + auth.TokenPrefix + "..."
	}
	return diag.TruncateTo(text, maxLoggedBytes)
}
