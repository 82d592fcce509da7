package engine

// QueuedEdits returns the number of edits that no worker has taken yet.
func (e *Engine) QueuedEdits() (count int) {
	e.queues.mu.Lock()
	defer e.queues.mu.Unlock()
	for _, waiting := range e.queues.waiting {
		count += len(waiting)
	}
	return count
}
