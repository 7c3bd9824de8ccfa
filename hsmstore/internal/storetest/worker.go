package storetest

import (
	"bufio"
	"bytes"
	"encoding/hex"
	"errors"
	"net"
	"slices"
	"sync"
	"time"

	"chancery/audit"
	"chancery/hsmstore/protocol"
)

// workerSteps names the requests to a worker.
var workerSteps = map[byte]string{
	protocol.OpLoad: "load", protocol.OpStatus: "status", protocol.OpObjects: "objects", protocol.OpWarnings: "warnings",
	protocol.OpSeal: "seal", protocol.OpRetire: "retire",
	protocol.OpSign: "sign", protocol.OpSignSeveral: "sign", protocol.OpSignApproved: "sign with an approval",
	protocol.OpSignWitnessed:  "sign with evidence",
	protocol.OpLastCheckpoint: "last checkpoint", protocol.OpSignCheckpoint: "sign a checkpoint",
}

// JournalHead is the head of each simulated worker's journal once the worker has been asked for its status. It is zero before.
var JournalHead = [32]byte{1, 2, 3}

type simulatedWorker struct {
	sim     *Simulator
	hsm     string
	atStart []protocol.TokenObject
	loaded  sync.Map // protocol.PinnedKey by protocol.KeyID
}

// runWorker answers requests concurrently. A step that fails with [ErrInjected] is refused, and any other error ends the worker.
func (s *Simulator) runWorker(hsm string, socket *net.UnixConn) {
	w := &simulatedWorker{sim: s, hsm: hsm, atStart: s.Token(hsm).Objects}

	for requests := bufio.NewReader(socket); ; {
		f, err := protocol.ReadFrame(requests)
		if err != nil {
			return
		}

		s.serving.Go(func() {
			reply, err := w.answer(f)
			if errors.Is(err, ErrInjected) {
				err = Answer{protocol.StatusBusy, []byte(err.Error())}
			}
			if !send(socket, f.ID, reply, err) {
				socket.Close()
			}
		})
	}
}

func (w *simulatedWorker) answer(f protocol.Frame) (any, error) {
	step := workerSteps[f.Op]
	if _, intent, _, _ := protocol.ParseSignRequest(f.Payload); f.Op == protocol.OpSign && intent == audit.NoIndex {
		step = "probe"
	}
	if err := w.sim.Take(w.hsm + ": " + step); err != nil {
		return nil, err
	}

	token := w.sim.Token(w.hsm)
	if token.ReadsOnce {
		token.Objects = w.atStart
	}

	switch f.Op {
	case protocol.OpLoad:
		return w.load(token, decode[protocol.LoadRequest](f.Payload)), nil
	case protocol.OpStatus:
		status := w.status(token)
		status.JournalHead = JournalHead[:]
		return status, nil
	case protocol.OpObjects:
		return token.find(decode[protocol.ObjectsRequest](f.Payload)), nil
	case protocol.OpWarnings:
		return token.Warnings, nil
	case protocol.OpSign, protocol.OpSignSeveral, protocol.OpSignApproved, protocol.OpSignWitnessed, protocol.OpSignCheckpoint:
		return nil, w.sign(token, f)
	}
	return struct{}{}, nil
}

func (w *simulatedWorker) status(token Token) protocol.WorkerStatus {
	return protocol.WorkerStatus{
		Serial: token.Serial, Label: w.hsm, Model: "simulated", Sessions: protocol.FirstSessions, Profile: token.Profile,
		Replacement: token.Replacement,
	}
}

func (w *simulatedWorker) load(token Token, q protocol.LoadRequest) protocol.LoadReply {
	reply := protocol.LoadReply{Status: w.status(token), Bad: map[string]string{}}
	for _, key := range q.Keys {
		w.loaded.Store(key.ID, key)
		if !slices.ContainsFunc(token.Objects, func(o protocol.TokenObject) bool { return bytes.Equal(o.SPKI, key.SPKI) }) {
			reply.Bad[hex.EncodeToString(key.ID[:])] = protocol.ErrAbsent.Error()
		}
	}
	return reply
}

func (t Token) find(q protocol.ObjectsRequest) []protocol.TokenObject {
	return slices.DeleteFunc(slices.Clone(t.Objects), func(o protocol.TokenObject) bool {
		otherID := len(q.CKAID) > 0 && o.CKAID != hex.EncodeToString(q.CKAID)
		otherLabel := q.Label != "" && o.Label != q.Label
		return otherID || otherLabel
	})
}

func (w *simulatedWorker) sign(token Token, f protocol.Frame) Answer {
	if f.Op == protocol.OpSignWitnessed {
		_, f = protocol.ParseSignWitnessed(f)
	}
	switch f.Op {
	case protocol.OpSignApproved:
		_, f.Payload = protocol.ParseSignApproved(f.Payload)
	case protocol.OpSignCheckpoint:
		_, f.Payload, _ = protocol.ParseSignCheckpoint(f.Payload)
	}

	id, _, message, _ := protocol.ParseSignRequest(f.Payload)
	loaded, known := w.loaded.Load(id)
	if !known {
		return Answer{protocol.StatusKeyFault, []byte("the key was never loaded")}
	}

	key := loaded.(protocol.PinnedKey)
	if f.Op != protocol.OpSignSeveral {
		return Answer{protocol.StatusOK, token.sign(key.SPKI, key.Algorithm, key.Purpose, message)}
	}

	var signatures [][]byte
	for _, m := range protocol.SplitItems(message) {
		signatures = append(signatures, token.sign(key.SPKI, key.Algorithm, key.Purpose, m))
	}
	return Answer{protocol.StatusOK, protocol.SeveralAnswer(time.Microsecond, signatures)}
}
