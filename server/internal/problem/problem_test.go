package problem

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	_ "github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// If a change may have been committed, the retry's rejection could be caused by that change.
func TestUnknownOutcomeIsNeverReportedAsARejection(t *testing.T) {
	unknown := &nbdb.UnknownOutcomeError{Err: errors.New("no response")}
	acl := model.ID{Kind: model.KindACL, VPC: "shop", Name: "web"}
	for _, rejection := range []error{New(NotFound, "rule 7 not found"), &api.NotFoundError{ID: acl}, &api.RepeatedError{ID: acl},
		New(Exists, "already exists"), &api.InvalidError{}} {
		require.NotEqual(t, http.StatusGatewayTimeout, FromError(rejection).Status)
		require.Equal(t, http.StatusGatewayTimeout, FromError(fmt.Errorf("%w; retry failed: %w", unknown, rejection)).Status)
	}
}

func TestUnknownOutcomeKeepsTheChangesThatAwaitConfirmation(t *testing.T) {
	unknown := &nbdb.UnknownOutcomeError{Err: errors.New("no response")}
	partial := FromError(unknown)
	partial.Unconfirmed = []api.Unconfirmed{{VPC: "shop"}}

	require.Equal(t, partial, FromError(errors.Join(partial, unknown)))
}

func TestTimeoutBeforeTheCommitDoesNotBlameTheDatabase(t *testing.T) {
	p := FromError(&api.TimeoutError{Err: &nbdb.UnreachableError{Err: context.DeadlineExceeded}})
	require.Equal(t, api.ProblemNotCommitted, p.Type)
	require.Equal(t, http.StatusGatewayTimeout, p.Status)
	require.Contains(t, p.Detail, "nothing was changed")
}

func TestUninitializedDatabaseIsUnavailable(t *testing.T) {
	p := FromError(fmt.Errorf("reading: %w", &api.UninitializedError{}))
	require.Equal(t, http.StatusServiceUnavailable, p.Status)
	require.Contains(t, p.Detail, "ovn-nbctl init")
}

func TestOnlyContentionAsksForARetry(t *testing.T) {
	types := map[string]bool{}
	for reason := range api.ConflictProblems() {
		p := FromError(&api.ConflictError{Reason: reason, Err: errors.New("no")})
		w := httptest.NewRecorder()
		Write(w, p)
		require.Equal(t, http.StatusConflict, w.Code)
		require.Equal(t, p.Type == api.ProblemContention, w.Header().Get("Retry-After") != "", p.Type)
		types[p.Type] = true
	}
	require.Len(t, types, 4)
}
