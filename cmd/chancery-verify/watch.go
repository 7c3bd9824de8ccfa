package main

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"syscall"
	"time"

	"chancery/verifier/check"
	"chancery/verifier/leaf"
	"chancery/verifier/watch"
	"chancery/verifier/watch/remote"
	"chancery/verifier/watch/report"
	"chancery/verifier/watch/webhook"
)

const watchUsage = `usage: chancery-verify watch --server URL --ledger ID --state FOLDER [flags]

Follows the audit log of a running CA from another machine, and verifies each new entry. Prints a line
for each certificate with one of your names and each use of one of your keys, and sends it to a
webhook. With --listen it is also a witness (C2SP tlog-witness), which cosigns the log's checkpoints.

It needs an API token with the permission ledger.read, from --token-file or the variable CHANCERY_TOKEN.

Exit code 7: the log was rolled back or forked, or breaks a rule; the evidence is in the state folder.
1: the log is newer than this program, or the watch cannot continue. 0: it was stopped, or is done.

Examples:
  chancery-verify watch --server https://ca.example.com --ledger 4f2a… --state watch-state --name pay.example.com --key release
  chancery-verify watch --server https://ca.example.com --ledger 4f2a… --state watch-state --listen :7380 --witness-name audit.example.org

Flags:`

const tokenVariable = "CHANCERY_TOKEN"

// maxSecretFile bounds a file with a token, a URL or a key, in bytes.
const maxSecretFile = 64 << 10

// isWatch reports whether the arguments start a watch. An export may be in a folder named watch, but no flag has ever followed a folder.
func isWatch(args []string) bool {
	if len(args) == 0 || args[0] != "watch" {
		return false
	}
	if len(args) > 1 {
		return strings.HasPrefix(args[1], "-")
	}

	_, err := os.Stat("watch")
	return err != nil
}

type watchFlags struct {
	server, ledger, state, tokenFile, roots string
	names, keys, replacements               []string
	from, acceptRecovery                    string
	selfTests, asJSON, once                 bool
	webhook, webhookFormat, webhookSecret   string
	listen, witnessName                     string
	interval, silence                       time.Duration
}

func (f *watchFlags) declare(fl *flag.FlagSet) {
	fl.StringVar(&f.server, "server", "", "`URL` of the CA")
	fl.StringVar(&f.ledger, "ledger", "", "the audit log `ID`, 64 hexadecimal digits, from your own records")
	fl.StringVar(&f.state, "state", "", "`FOLDER` in which the watch keeps its progress, its key and evidence; it is created")
	fl.StringVar(&f.tokenFile, "token-file", "", "`FILE` with the API token, which is read again for each request")
	fl.StringVar(&f.roots, "roots", "", "`FILE` with the root certificates for TLS, if the system does not trust the CA")
	fl.Var((*list)(&f.replacements), "replacement-key",
		"checkpoint `KEY` that replaced lost HSMs, 64 hexadecimal digits, from your own records; may be given more than once")

	fl.Var((*list)(&f.names), "name",
		"report certificates for this `NAME`: a domain, IP network, email address, @domain, URI or cn:TEXT; may be given more than once")
	fl.Var((*list)(&f.keys), "key", "report each use of the key with this `NAME`, in all its versions; may be given more than once")
	fl.BoolVar(&f.selfTests, "self-tests", false, "report the daily test signatures of these keys too")
	fl.StringVar(&f.from, "from", "", "at the first start, report from this `ENTRY` on, instead of only new entries; 0 is the whole log")
	fl.BoolVar(&f.asJSON, "json", false, "print each event as a line of JSON")

	fl.StringVar(&f.webhook, "webhook", "", "post each event to this `URL`; file:PATH reads it from a file")
	fl.StringVar(&f.webhookFormat, "webhook-format", "", "`FORMAT` of the webhook: standard, which is the default, slack or teams")
	fl.StringVar(&f.webhookSecret, "webhook-secret-file", "", "`FILE` with the key that signs each event, as Standard Webhooks describes")

	fl.StringVar(&f.listen, "listen", "", "act as a witness at this `ADDRESS`, HOST:PORT, over plain HTTP")
	fl.StringVar(&f.witnessName, "witness-name", "", "`NAME` of the witness, for the key that is generated at the first start")

	fl.BoolVar(&f.once, "once", false, "report what is new and exit, as for cron")
	fl.DurationVar(&f.interval, "interval", 10*time.Second, "`DURATION` between two polls")
	fl.DurationVar(&f.silence, "silence", 10*time.Minute, "`DURATION` for which the server may fail before that is reported as an event")
	fl.StringVar(&f.acceptRecovery, "accept-recovery", "",
		"check that the recovery at this `ENTRY` explains a rollback or fork, let the watch continue from it, and exit")
}

// runWatch returns the exit code. The arguments are those after the word watch.
func runWatch(ctx context.Context, args []string, out, errs io.Writer) int {
	var f watchFlags
	fl := flag.NewFlagSet("chancery-verify watch", flag.ContinueOnError)
	fl.SetOutput(errs)
	fl.Usage = func() { fmt.Fprint(errs, watchUsage, "\n"); fl.PrintDefaults() }
	f.declare(fl)

	switch err := fl.Parse(args); {
	case errors.Is(err, flag.ErrHelp):
		return exitOK
	case err != nil:
		return exitError
	case len(args) == 0:
		fl.Usage()
		return exitError
	}

	ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
	defer stop()

	err := f.checkUsage(fl)
	if err == nil {
		err = f.run(ctx, out, errs)
	}
	if err == nil {
		return exitOK
	}

	fmt.Fprintf(errs, "chancery-verify: %s\n", report.Printable(strings.ReplaceAll(err.Error(), "\n", "; ")))
	if errors.As(err, new(*check.Violation)) {
		return exitBroken
	}
	return exitError
}

func (f *watchFlags) checkUsage(fl *flag.FlagSet) error {
	switch {
	case fl.NArg() > 0:
		return fmt.Errorf("watch takes only flags, and %q is none; give --name and --key once for each value", fl.Arg(0))
	case emptyFlag(fl) != "":
		return fmt.Errorf("--%s is empty; give it a value, or leave it out", emptyFlag(fl))
	case f.server == "" || f.ledger == "" || f.state == "":
		return errors.New("watch needs --server, --ledger and --state")
	case new(leaf.Hash).UnmarshalText([]byte(f.ledger)) != nil:
		return errors.New("--ledger needs all 64 hexadecimal digits of the ID")
	case f.once && f.listen != "":
		return errors.New("a witness must keep running, so --listen does not work with --once")
	case f.webhook == "" && (f.webhookFormat != "" || f.webhookSecret != ""):
		return errors.New("--webhook-format and --webhook-secret-file need --webhook")
	case f.selfTests && len(f.keys) == 0:
		return errors.New("--self-tests needs --key")
	case f.interval <= 0 || f.silence <= 0:
		return errors.New("--interval and --silence must be above 0")
	}

	for _, key := range f.keys {
		if key == "" || strings.ContainsAny(key, ", \t\r\n") {
			return fmt.Errorf("--key %q: it must be the name of one key", key)
		}
	}
	return nil
}

func (f *watchFlags) run(ctx context.Context, out, errs io.Writer) error {
	cfg, err := f.config()
	if err != nil {
		return err
	}
	cfg.Events = out
	cfg.Messages = errs

	recovery, err := parseEntry("accept-recovery", f.acceptRecovery)
	if err != nil {
		return err
	}

	w, err := watch.Open(cfg)
	if err != nil {
		return err
	}
	defer w.Close()

	switch {
	case recovery != nil:
		return w.AcceptRecovery(ctx, *recovery)
	case f.once:
		return w.Once(ctx)
	}
	return w.Run(ctx)
}

func (f *watchFlags) config() (cfg watch.Config, err error) {
	cfg = watch.Config{
		Ledger: strings.ToLower(f.ledger), ReplacementKeys: f.replacements, Folder: f.state,
		Filter: report.Filter{Keys: f.keys, SelfTests: f.selfTests}, JSON: f.asJSON,
		WitnessName: f.witnessName, Listen: f.listen, Interval: f.interval, Silence: f.silence,
	}

	for _, name := range f.names {
		if err := cfg.Filter.Names.Add(name); err != nil {
			return cfg, fmt.Errorf("--name %q: %w", name, err)
		}
	}
	if cfg.From, err = parseEntry("from", f.from); err != nil {
		return cfg, err
	}

	roots, err := readRoots(f.roots)
	if err != nil {
		return cfg, fmt.Errorf("--roots: %w", err)
	}
	if cfg.Webhook, err = f.receiver(roots); err != nil {
		return cfg, err
	}

	server, err := remote.ParseURL(f.server)
	if err != nil {
		return cfg, fmt.Errorf("--server: %w", err)
	}
	if server.RawQuery != "" {
		return cfg, errors.New("--server: it must have no query")
	}
	if _, err := f.token(); err != nil {
		return cfg, err
	}

	cfg.Server = remote.New(server, roots, f.token)
	return cfg, nil
}

// parseEntry returns nil for a flag that was not given.
func parseEntry(name, text string) (*uint64, error) {
	if text == "" {
		return nil, nil
	}

	index, err := strconv.ParseUint(text, 10, 63)
	if err != nil {
		return nil, fmt.Errorf("--%s must be the number of an entry", name)
	}
	return &index, nil
}

// token is never taken from an argument, which other users of the machine can read.
func (f *watchFlags) token() (string, error) {
	if f.tokenFile != "" {
		return readSecret(f.tokenFile)
	}

	token := strings.TrimSpace(os.Getenv(tokenVariable))
	if token == "" {
		return "", errors.New("watch needs an API token, from --token-file or the variable " + tokenVariable)
	}
	return token, nil
}

// readSecret returns the one word in a file, as any editor or shell may have written it.
func readSecret(name string) (string, error) {
	content, err := readFile(name, maxSecretFile)
	if err != nil {
		return "", err
	}

	words := strings.Fields(string(toUTF8(content)))
	if len(words) != 1 {
		return "", fmt.Errorf("%s must have one line without spaces", name)
	}
	return words[0], nil
}

// readRoots reads the certificates of a file in PEM or DER, and none if it has no name.
func readRoots(name string) (roots []*x509.Certificate, err error) {
	if name == "" {
		return nil, nil
	}

	content, err := readFile(name, 16<<20)
	if err != nil {
		return nil, err
	}
	blocks, err := pemBlocks(content)
	if err != nil {
		return nil, err
	}
	if len(blocks) == 0 {
		blocks = []pemBlock{{der: content}}
	}

	for _, block := range blocks {
		root, err := x509.ParseCertificate(block.der)
		if err != nil {
			return nil, fmt.Errorf("%s must have only certificates, in PEM or DER: %w", name, err)
		}
		roots = append(roots, root)
	}
	return roots, nil
}

// receiver returns the webhook, or nil.
func (f *watchFlags) receiver(roots []*x509.Certificate) (receiver *webhook.Receiver, err error) {
	if f.webhook == "" {
		return nil, nil
	}

	text := f.webhook
	if name, inFile := strings.CutPrefix(text, "file:"); inFile {
		if text, err = readSecret(name); err != nil {
			return nil, fmt.Errorf("--webhook: %w", err)
		}
	}
	to, err := remote.ParseURL(text)
	if err != nil {
		return nil, fmt.Errorf("--webhook: %w", err)
	}

	var secret []byte
	if f.webhookSecret != "" {
		if text, err = readSecret(f.webhookSecret); err != nil {
			return nil, fmt.Errorf("--webhook-secret-file: %w", err)
		}
		if secret, err = webhook.ParseSecret(text); err != nil {
			return nil, fmt.Errorf("--webhook-secret-file: %w", err)
		}
	}

	format := cmp.Or(webhook.Format(strings.ToLower(f.webhookFormat)), webhook.Standard)
	if receiver, err = webhook.NewReceiver(to, format, secret, roots); err != nil {
		return nil, fmt.Errorf("--webhook-format: %w", err)
	}
	return receiver, nil
}
