// Package client is a Go client for the REST API of "ovn-vpc serve".
//
// Create a [Client] with [New] and share it between goroutines. Package [model] defines the
// resources, and package [api] defines the queries and results.
//
// # Managing single resources
//
// Orchestrators usually work on one resource at a time. Each kind has a [Collection], whose specs and
// statuses have the kind's types:
//
//	nic, err := c.Attachments().Create(ctx, model.Metadata{VPC: "shop", Name: "web-2"},
//		&model.AttachmentSpec{Tier: "web"}, client.CreateOptions{})
//
// [Client.Create], [Client.GetOne], [Client.Put], [Client.Patch], [Client.DeleteOne] and [Client.Get]
// do the same for any kind. [Client.AddRule], [Client.PutRule] and [Client.DeleteRule] edit one rule
// of an ACL. [Client.Watch] streams changes.
//
// # Defaults
//
// A field that a literal omits has its documented default, as in YAML. The attachment above is enabled
// and has port security. A field is a pointer if false or 0 is not its default:
//
//	&model.AttachmentSpec{Tier: "web", PortSecurity: new(false)}
//
// Put and Apply replace the whole spec, so an omitted field returns to its default. That removes a
// stored resource's security groups or deletion protection. Use Patch to change only some fields.
//
// In a rule, a nil slice of ports or prefixes means "all". A slice that is empty but not nil is
// rejected, there and in every other [model.Restriction], so build such a slice with make if it could
// end up empty. A rule without any field is rejected too.
//
// # Newer servers
//
// A program keeps working when its server is upgraded. The server can then send things that the client does not know:
//
//   - A new value, such as another [model.Action], is kept as it is. Give a switch on such a type a default case.
//   - A new field is ignored. So reading a resource and writing it back with Put resets that field to its
//     default, even with the right version. Use Patch to change a resource that others also write.
//   - A resource of a new kind is skipped by lists and watches; see Options.OnUnknownKind.
//   - A resource is unreadable if one of its values does not fit the Go type, such as a name in a [model.PortRange].
//     [Collection.List] and Watch skip it. Watch still reports its deletion, with an empty spec and perhaps without
//     an earlier Added. Any other method that would return the resource fails, even after a successful write.
//
// A skipped resource still exists. If your program acts on missing resources, set Options.OnCorrupt to learn which were skipped.
//
// [Client.Get], [Client.Delete], [Client.Replace] and Options.Manager use unstable parts of the API. They need
// a server of the client's version. So does a complete [Client.Export].
//
// # Managing sets of resources
//
// [Client.Plan], [Client.Apply], [Client.Drift], [Client.Trace] and the remaining methods
// correspond to the commands of the CLI. Many take a [model.Set], which
// [github.com/ovn-vpc/ovn-vpc/model/manifest.Load] reads from YAML. Their diagnostics refer to the
// files and lines from which the set was loaded.
//
// # Dry runs and messages
//
// [Client.With] returns a client whose writes are dry runs, record a message in the history, or
// limit the traffic that they open. See [api.ChangeOptions].
//
// # Waiting for propagation
//
// By default a write returns as soon as it is committed to the northbound database. With
// [api.WaitSB] or [api.WaitHV] it also waits for the southbound database or for the hypervisors concerned.
// The change stays committed even if the wait times out:
//
//   - Create, Put, Patch, AddRule and PutRule wait for up to a minute, or less if the context's
//     deadline is near. They then succeed and set the Pending field of their result.
//   - The other methods wait until shortly before the context's deadline. They then return their
//     result together with an error that wraps [context.DeadlineExceeded].
//
// # Retries
//
// The client retries any request if it cannot connect to the server. After a broken connection or
// status 503 it retries only requests that are safe to repeat:
//
//   - all reads, including plans;
//   - Create with an idempotency key;
//   - Put, Patch and DeleteOne without a precondition;
//   - PutRule and DeleteRule.
//
// Retries use exponential backoff, honor Retry-After, and are limited by Options.MaxAttempts.
//
// Status 429 means that the credential has reached a limit, and that the request had no effect. The
// client then repeats any request after Retry-After, up to 10 times, regardless of Options.MaxAttempts.
// If the context's deadline would pass first, it returns the [*Error] at once.
//
// # Errors
//
// Apart from network and context errors, methods return these types. Use [errors.As] to test for
// them, or [IsNotFound] and [IsAlreadyExists] for the most common cases.
//
//   - [*api.InvalidError]: the input is invalid, a resource is in use, or a unique value such as
//     an address is already allocated.
//   - [*api.NotFoundError]: the resource or rule does not exist.
//   - [*api.ConflictError]: the write conflicted with other changes. Its Reason says whether to repeat it.
//   - [*api.FormatError]: the storage format of the database prevents the operation.
//   - [*PreconditionError]: a precondition in [WriteOptions] does not hold.
//   - [*UnknownOutcomeError]: the write may or may not have been committed. Test for this type
//     first: it wraps the error of the last attempt, which can have any of the other types.
//   - [*Error]: any other error response, such as 401, 403 or 503. Its Type is a constant such as
//     [api.ProblemForbidden].
package client
