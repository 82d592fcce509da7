package cli

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

var serverStartTimeout = testflag.Scale(10 * time.Second)

// httpMain implements the script program "http METHOD URL [BODY [NAME: VALUE]...]". It prints the
// status and headers to stderr and the body to stdout, and retries until the server listens.
func httpMain() {
	if err := sendHTTPRequest(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(0)
}

func sendHTTPRequest(args []string) error {
	if len(args) < 2 {
		return errors.New("usage: http METHOD URL [BODY [NAME: VALUE]...]")
	}
	body := ""
	if len(args) > 2 {
		body = args[2]
	}
	for deadline := time.Now().Add(serverStartTimeout); ; {
		request, err := http.NewRequest(args[0], args[1], strings.NewReader(body))
		if err != nil {
			return err
		}
		for _, header := range args[min(3, len(args)):] {
			name, value, _ := strings.Cut(header, ": ")
			request.Header.Set(name, value)
		}
		response, err := http.DefaultClient.Do(request)
		if errors.Is(err, syscall.ECONNREFUSED) && time.Now().Before(deadline) {
			time.Sleep(10 * time.Millisecond)
			continue
		}
		if err != nil {
			return err
		}
		defer response.Body.Close()
		fmt.Fprintln(os.Stderr, response.StatusCode)
		if err := response.Header.Write(os.Stderr); err != nil {
			return err
		}
		_, err = io.Copy(os.Stdout, response.Body)
		return err
	}
}

// assignedPorts has the ports that freeport has returned. The kernel may offer such a port again
// before its script has bound it.
var assignedPorts sync.Map

func cmdFreePort(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 1 {
		ts.Fatalf("usage: freeport VARIABLE")
	}
	for {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		ts.Check(err)
		port := listener.Addr().(*net.TCPAddr).Port
		ts.Check(listener.Close())
		if _, isAssigned := assignedPorts.LoadOrStore(port, true); !isAssigned {
			ts.Setenv(args[0], strconv.Itoa(port))
			return
		}
	}
}
