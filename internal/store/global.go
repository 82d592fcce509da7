package store

import (
	"context"

	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// ReadGlobal returns the NB_Global row. It returns an *api.UninitializedError unless there is exactly one.
func ReadGlobal(ctx context.Context, db nbdb.Database) (*nbdb.NBGlobal, error) {
	results, err := db.Select(ctx, nbdb.Query{Table: nbdb.NBGlobalTable})
	if err != nil {
		return nil, err
	}
	if len(results[0]) != 1 {
		return nil, &api.UninitializedError{Globals: len(results[0])}
	}
	return results[0][0].(*nbdb.NBGlobal), nil
}
