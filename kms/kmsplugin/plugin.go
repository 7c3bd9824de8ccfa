// Package kmsplugin is a KMS v2 provider for the Kubernetes API server. The service (apis/v2/api.proto of k8s.io/kms) is three
// unary gRPC calls whose fields are all strings or bytes, so it is served by net/http and needs no gRPC library.
//
// Kubernetes requires that a key ID never becomes current again once it has been replaced. To switch --key back to an earlier key,
// rotate that key first, which gives it a new ID.
package kmsplugin

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
)

// Keys is the encryption key behind the plugin. A key ID changes with each rotation.
type Keys interface {
	Status(ctx context.Context) (keyID string, err error)
	Encrypt(ctx context.Context, plaintext []byte) (ciphertext []byte, keyID string, err error)
	Decrypt(ctx context.Context, ciphertext []byte) ([]byte, error)
}

// Plugin answers the API server.
type Plugin struct {
	Keys Keys
	Log  *slog.Logger
}

// Status codes of gRPC.
const (
	codeOK              = "0"
	codeInvalidArgument = "3"
	codeUnimplemented   = "12"
	codeUnavailable     = "14"
)

// Serve answers until the context is done.
func (p *Plugin) Serve(ctx context.Context, l net.Listener) error {
	server := &http.Server{Handler: p, Protocols: new(http.Protocols), ReadHeaderTimeout: time.Minute}
	server.Protocols.SetUnencryptedHTTP2(true)
	defer context.AfterFunc(ctx, func() { _ = server.Close() })()
	err := server.Serve(l)
	if ctx.Err() != nil {
		return nil
	}
	return err
}

func (p *Plugin) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "application/grpc")
	fields, code, err := p.call(r)
	if err != nil {
		p.Log.Warn("call failed", "method", r.URL.Path, "err", err)
		w.Header().Set("Grpc-Status", code)
		w.Header().Set("Grpc-Message", url.PathEscape(err.Error()))
		return
	}

	frame := make([]byte, 5) // not compressed; length
	for i, f := range fields {
		frame = protowire.AppendBytes(protowire.AppendTag(frame, protowire.Number(i+1), protowire.BytesType), f)
	}

	binary.BigEndian.PutUint32(frame[1:], uint32(len(frame)-5))
	w.Header().Set(http.TrailerPrefix+"Grpc-Status", codeOK)
	_, _ = w.Write(frame) // a caller that has left needs no answer
}

// call returns the fields of the response in the order of their numbers, or an error with its code.
func (p *Plugin) call(r *http.Request) (fields [][]byte, code string, err error) {
	data, uid, err := readRequest(r.Body)
	if err != nil {
		return nil, codeInvalidArgument, err
	}

	switch strings.TrimPrefix(r.URL.Path, "/v2.KeyManagementService/") {
	case "Status":
		id, err := p.Keys.Status(r.Context())
		if err != nil {
			return nil, codeUnavailable, err
		}
		return [][]byte{[]byte("v2"), []byte("ok"), []byte(id)}, codeOK, nil
	case "Encrypt":
		p.Log.Info("encrypting", "uid", uid)
		ciphertext, id, err := p.Keys.Encrypt(r.Context(), data)
		if err != nil {
			return nil, codeUnavailable, err
		}
		return [][]byte{ciphertext, []byte(id)}, codeOK, nil
	case "Decrypt":
		p.Log.Info("decrypting", "uid", uid)
		plaintext, err := p.Keys.Decrypt(r.Context(), data)
		if err != nil {
			return nil, codeUnavailable, err
		}
		return [][]byte{plaintext}, codeOK, nil
	default:
		return nil, codeUnimplemented, errors.New("this plugin serves KMS v2; set apiVersion: v2 for its provider")
	}
}

var errFrame = errors.New("one uncompressed message of at most 64 KiB is expected")

// readRequest returns fields 1 and 2 of the one message of a call.
func readRequest(body io.Reader) (data []byte, uid string, err error) {
	b, err := io.ReadAll(io.LimitReader(body, 64<<10))
	if err != nil {
		return nil, "", errFrame
	}
	if len(b) < 5 || b[0] != 0 || int(binary.BigEndian.Uint32(b[1:])) != len(b)-5 {
		return nil, "", errFrame
	}

	for b = b[5:]; len(b) > 0; {
		number, kind, size := protowire.ConsumeField(b)
		if size < 0 {
			return nil, "", protowire.ParseError(size)
		}

		_, _, tagSize := protowire.ConsumeTag(b)
		value, _ := protowire.ConsumeBytes(b[tagSize:size])
		if kind == protowire.BytesType && number == 1 {
			data = value
		} else if kind == protowire.BytesType && number == 2 {
			uid = string(value)
		}

		b = b[size:]
	}

	return data, uid, nil
}
