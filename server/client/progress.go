package client

import (
	"bufio"
	"context"
	"io"
	"mime"
	"net/http"

	"github.com/ovn-vpc/ovn-vpc/internal/progress"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// maxStreamBytes limits the size of the interim responses and the final response together.
const maxStreamBytes = 2 * maxResponseBytes

// awaitFinalResponse returns the final response to a request with api.PreferProgress. That is resp itself
// if the server has answered quickly. Otherwise the body of resp has interim responses, whose steps are reported
// to the observers of ctx, and then the final response. In both cases, the caller must close only resp.Body.
func awaitFinalResponse(ctx context.Context, resp *http.Response) (*http.Response, error) {
	if mediaType, _, _ := mime.ParseMediaType(resp.Header.Get("Content-Type")); mediaType != api.MediaTypeHTTP {
		return resp, nil
	}

	stream := bufio.NewReader(io.LimitReader(resp.Body, maxStreamBytes))
	for {
		enclosed, err := http.ReadResponse(stream, resp.Request)
		if err != nil {
			return nil, err
		}
		if enclosed.StatusCode != http.StatusProcessing {
			return enclosed, nil
		}

		// A heartbeat has no step. It must not extend the caller's time limit.
		if step := enclosed.Header.Get(api.HeaderProgress); step != "" {
			progress.Report(ctx, "%s", step)
		}
	}
}
