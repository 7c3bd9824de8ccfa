package auditwhy

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/crypto/ssh"

	"chancery/api/whyapi"
	"chancery/formats"
	"chancery/internal/certfile"
	"chancery/internal/serial"
	"chancery/internal/textfile"
	"chancery/kms/blob"
	"chancery/sshca/sshapi"
)

// maxHead is how much of a file is read to find a certificate or a ciphertext, in bytes.
const maxHead = 4 << 20

// Read finds out what an argument is: a file, a serial, a ciphertext or its ID. signature is the file of a detached signature, or "".
func Read(argument, signature string) (Subject, error) {
	f, err := os.Open(argument)
	isNoFile := errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENAMETOOLONG)
	if isNoFile && signature == "" {
		if questions := questionsOfText(argument); questions != nil {
			return Subject{questions: questions}, nil
		}
	}
	if err != nil {
		return Subject{}, err
	}
	defer f.Close()

	s, err := readFile(f, signature)
	if err != nil {
		return Subject{}, fmt.Errorf("%s: %w", argument, err)
	}
	return s, nil
}

// OfSerial returns the subject for the serial of a certificate.
func OfSerial(serial string) Subject { return Subject{questions: []whyapi.Question{{Serial: serial}}} }

func questionsOfText(text string) []whyapi.Question {
	if _, err := serial.Parse(text); err == nil {
		return []whyapi.Question{{Serial: text}}
	}
	return ciphertextsIn([]byte(text))
}

// readFile tries the kinds in an order in which none is taken for another: a signed file has certificates in it, and a ciphertext is
// found by a search.
func readFile(f *os.File, signature string) (Subject, error) {
	info, err := f.Stat()
	if err != nil {
		return Subject{}, err
	}
	if info.IsDir() {
		return Subject{}, errors.New("it is a folder; give one file")
	}

	// The formats of signatures jump around in a file, which a pipe does not allow.
	isRegular := info.Mode().IsRegular()
	if signature != "" && !isRegular {
		return Subject{}, errors.New("a signed file cannot be read from a pipe; save it first")
	}
	if signature != "" {
		signed, err := withDetached(f, signature)
		return Subject{signed: signed}, err
	}

	head, err := io.ReadAll(io.LimitReader(f, maxHead))
	if err != nil {
		return Subject{}, err
	}

	unsigned := formats.ErrUnsigned
	if isRegular {
		var signed *signedFile
		if signed, unsigned = ownSignatures(f, head); unsigned == nil {
			return Subject{signed: signed}, nil
		}
	}

	questions, err := questionsOfContent(head)
	if questions != nil || err != nil {
		return Subject{questions: questions}, err
	}

	if beside := signatureBeside(f.Name()); beside != "" && isRegular {
		signed, err := withDetached(f, beside)
		return Subject{signed: signed}, err
	}
	if !errors.Is(unsigned, formats.ErrUnsigned) {
		return Subject{}, fmt.Errorf("its signature cannot be read: %w", unsigned)
	}

	// A ciphertext for an RSA key has nothing to know it by but its length, so that guess comes last.
	if ids := blob.Find(head); len(ids) == 1 {
		return Subject{questions: []whyapi.Question{{Ciphertext: &whyapi.Ciphertext{ID: ids[0]}}}}, nil
	}

	return Subject{}, errors.New("it is not a certificate, a signed file, a signature or a ciphertext of Chancery; " +
		"if its signature is a separate file, give that with --sig")
}

// questionsOfContent recognizes certificates and ciphertexts. It returns nil for anything else.
func questionsOfContent(head []byte) ([]whyapi.Question, error) {
	if all, err := certfile.Certificates(head); err == nil {
		cert, err := certfile.Parse(all[0])
		if err != nil {
			return nil, fmt.Errorf("it is not a certificate: %w", err)
		}
		return []whyapi.Question{{Certificate: cert.Raw}}, nil
	}

	if key, err := sshapi.Read(head); err == nil {
		if _, ok := key.(*ssh.Certificate); !ok {
			return nil, errors.New("it is an SSH key without a certificate; give the file whose name ends in -cert.pub")
		}
		return []whyapi.Question{{SSHCertificate: key.Marshal()}}, nil
	}

	if len(blob.FindHeaders(searched(head))) == 0 {
		// An editor or a shell may have saved base64 as UTF-16, or broken it into lines.
		head = bytes.Join(bytes.Fields(textfile.Text(searched(head))), nil)
	}
	return headersIn(searched(head)), nil
}

func searched(head []byte) []byte { return head[:min(len(head), blob.SearchLimit)] }

// ciphertextsIn also takes an ID for its ciphertext.
func ciphertextsIn(text []byte) []whyapi.Question {
	if id := strings.ToLower(strings.TrimSpace(string(text))); blob.IsID(id) {
		return []whyapi.Question{{Ciphertext: &whyapi.Ciphertext{ID: id}}}
	}
	return headersIn(text)
}

func headersIn(data []byte) (questions []whyapi.Question) {
	var seen []string
	for _, h := range blob.FindHeaders(data) {
		if !slices.Contains(seen, h.ID()) {
			seen = append(seen, h.ID())
			questions = append(questions, whyapi.Question{Ciphertext: &whyapi.Ciphertext{ID: h.ID(), KeyID: h.Key.String()}})
		}
	}
	return questions
}
