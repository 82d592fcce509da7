// Package sorted provides the B-tree of github.com/tidwall/btree as an interface.
//
// The only purpose is a faster build. If a struct has a field of a generic type, Go compiles all methods of that
// type again in every package that uses the struct. With the B-trees in model.Graph and store.Snapshot, that
// would cost several seconds in each of dozens of packages. An interface has no methods to compile.
package sorted

import "github.com/tidwall/btree"

// Tree is a sorted set of items. [btree.BTreeG] documents the methods.
type Tree[T any] interface {
	Len() int
	Get(key T) (item T, found bool)
	Min() (item T, found bool)
	Items() []T
	Scan(yield func(T) bool)
	Ascend(first T, yield func(T) bool)

	Set(item T) (old T, replaced bool)
	Load(item T) (old T, replaced bool)
	Delete(key T) (old T, deleted bool)

	// Copy returns an independent copy in constant time. Both trees share each node until one of them changes it.
	Copy() Tree[T]
}

// NewTree returns an empty tree. Two items count as equal if neither is less than the other.
func NewTree[T any](less func(a, b T) bool) Tree[T] { return tree[T]{btree.NewBTreeG(less)} }

type tree[T any] struct{ *btree.BTreeG[T] }

func (t tree[T]) Copy() Tree[T] { return tree[T]{t.BTreeG.Copy()} }
