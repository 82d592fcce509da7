package node

import (
	"context"
	"errors"
)

// SyncGuests starts a web server in each network namespace that the agent has created since the
// last call, and forgets the guests that the agent has removed. Use it only in a container.
func (s *Server) SyncGuests(ctx context.Context) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	var errs []error
	for name, g := range s.guests {
		if exists, err := g.Exists(); err == nil && !exists {
			errs = append(errs, s.unplugLocked(ctx, name))
		}
	}
	for _, found := range s.hv.DiscoverGuests(func(name string) bool { return s.guests[name] == nil }) {
		errs = append(errs, s.addGuestLocked(found))
	}
	return errors.Join(errs...)
}

// StartWebServer implements Client.StartWebServer.
func (h *handler) StartWebServer(name string, _ *Empty) error {
	g, err := h.findGuest(name)
	if err != nil {
		return err
	}
	h.Server.mu.Lock()
	defer h.Server.mu.Unlock()
	if g.webServer == nil {
		g.webServer, err = g.StartWebServer()
	}
	return err
}

// StopWebServer implements Client.StopWebServer.
func (h *handler) StopWebServer(name string, _ *Empty) error {
	g, err := h.findGuest(name)
	if err != nil {
		return err
	}
	h.Server.mu.Lock()
	defer h.Server.mu.Unlock()
	if g.webServer != nil {
		err = g.webServer.Close()
		g.webServer = nil
	}
	return err
}

// FetchPage implements Client.FetchPage.
func (h *handler) FetchPage(args FetchArgs, page *string) error {
	g, err := h.findGuest(args.Guest)
	if err != nil {
		return err
	}
	*page, err = g.FetchPage(h.ctx, args.Endpoint, args.URL)
	return err
}
