package agent

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"chancery/internal/p11object"
)

const (
	maxHeartbeatSize = 256 // bytes
	maxHeartbeats    = 256
	recordEvery      = time.Hour
)

// heartbeats answers an encryption that repeats an earlier encryption: the same key, IV and plaintext. Oracle encrypts every few seconds to
// see that its HSM is there, and closes its keystore at the first failure.
//
// A repeat needs no key, and tells the program nothing new. So the server is only asked whether it would allow it, which is not
// recorded, and a server that does not answer is taken to agree. One repeat in an hour is a real use, to show that the key is needed.
type heartbeats struct {
	mu    sync.Mutex
	known map[[32]byte]heartbeat // the agent keeps no plaintext
}

type heartbeat struct {
	result          p11object.Result
	asked, recorded time.Time
}

func couldBeHeartbeat(in p11object.Use) bool {
	return in.Action == p11object.Encrypt && in.Mode == p11object.CBC && len(in.Data) <= maxHeartbeatSize
}

func (h *heartbeats) answer(ctx context.Context, server FamilyServer, log *slog.Logger, in p11object.Use) (p11object.Result, error) {
	var seed []byte
	if in.Session != nil {
		seed = in.Session.Seed
	}

	id := sha256.Sum256(fmt.Appendf(nil, "%s %x %x %x", in.Key, seed, in.IV, in.Data))
	beat, repeated := h.lookUp(id)
	if !repeated {
		r, err := server.Use(ctx, in)
		if err == nil {
			h.remember(id, heartbeat{result: r, recorded: time.Now()})
		}
		return r, err
	}

	in.DryRun = time.Since(beat.recorded) < recordEvery
	if !in.DryRun { // also if it fails: a slow server must not get a real use with each beat
		beat.recorded = time.Now()
	}

	ctx, cancel := context.WithTimeout(ctx, briefWait)
	defer cancel()

	_, err := server.Use(ctx, in)
	if errors.Is(err, ErrRefused) {
		h.forget(id)
		return p11object.Result{}, err
	}
	if err != nil {
		log.Warn("heartbeat answered without the server", "err", err)
	}

	h.remember(id, beat)
	return beat.result, nil
}

func (h *heartbeats) lookUp(id [32]byte) (heartbeat, bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	beat, known := h.known[id]
	return beat, known
}

// remember makes room by evicting the least recently requested entry.
func (h *heartbeats) remember(id [32]byte, beat heartbeat) {
	h.mu.Lock()
	defer h.mu.Unlock()

	if h.known == nil {
		h.known = map[[32]byte]heartbeat{}
	}

	beat.asked = time.Now()
	h.known[id] = beat
	if len(h.known) > maxHeartbeats {
		byAge := func(a, b [32]byte) int { return h.known[a].asked.Compare(h.known[b].asked) }
		delete(h.known, slices.MinFunc(slices.Collect(maps.Keys(h.known)), byAge))
	}
}

func (h *heartbeats) forget(id [32]byte) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.known, id)
}
