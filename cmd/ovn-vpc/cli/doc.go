// Package cli implements the ovn-vpc command line. Commands run against a backend, which is either
// an in-process engine or a client of "ovn-vpc serve". Package view renders their results.
//
// Most files hold one command, and are named after it. They have the same order: the help texts, a
// constructor such as newExportCommand that declares the flags, and the code that runs. export.go is a
// short example that reads, and rollback.go one that writes.
//
// # How a command runs
//
// Read the shared files in this order:
//
//  1. main.go creates the app, which holds the streams and flags of one invocation. root.go builds the
//     tree of commands.
//  2. app.go wraps a command's function: it checks the global flags (flags.go), adds the settings from
//     variables and the configuration file (connection.go), and starts the time limit.
//  3. The command loads the files of -f (input.go), or turns arguments such as "tier shop/web" into
//     filters (select.go, lookup.go).
//  4. backend.go opens the backend. The local backend (local.go) is the one that needs no server.
//  5. A change of resources goes through write.go, which adds dry runs and the prompt for approval.
//  6. output.go prints the result in the format of -o, and errors.go turns an error into an exit code.
//
// # Terms
//
// A record is the stored form of a resource in the northbound database. A diagnostic is an error or a
// warning about a spec, with its position and a fix. A notice is a line for people on standard error.
package cli
