package renew

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/xml"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strconv"
	"strings"
	"time"

	"golang.org/x/text/encoding/unicode"

	"chancery/hsmstore/protocol"
	"chancery/internal/plaintext"
	"chancery/internal/safefile/userfile"
)

// timer is a command line that the system runs regularly.
type timer struct {
	name   string
	line   []string
	folder string // the working folder, for a reload command with a relative path
	every  time.Duration
}

var notInName = regexp.MustCompile(`[^A-Za-z0-9]+`)

// newTimer names the timer after the certificate's file, so that installing it again replaces it.
func newTimer(file string, line []string, folder string, lifetime time.Duration) timer {
	base := notInName.ReplaceAllString(withExtension(filepath.Base(file), ""), "-")
	sum := sha256.Sum256([]byte(file))

	// A certificate gets at least five attempts between its due time and its expiry.
	every := min(max(lifetime/10, time.Minute), time.Hour).Truncate(time.Minute)
	return timer{name: fmt.Sprintf("chancery-renew-%.40s-%x", base, sum[:3]), line: line, folder: folder, every: every}
}

// checkProgram refuses a program that another user could replace, if its timer would run with the system's privileges.
func checkProgram(program string) error {
	switch {
	case runtime.GOOS == "windows":
		protected := os.Getenv("ProgramFiles")
		if inside, err := filepath.Rel(protected, program); protected == "" || err != nil || !filepath.IsLocal(inside) {
			return fmt.Errorf("the timer would run %s as SYSTEM; copy the program to a folder in %s, and run it from there",
				program, protected)
		}
	case os.Geteuid() == 0:
		if err := protocol.CheckProtected(program); err != nil {
			return fmt.Errorf("the timer would run this program as root, but %w; or copy the program to /usr/local/bin", err)
		}
	}
	return nil
}

// install registers the timer for the whole system, or for this user if it is not root, and returns its name.
func (t timer) install(ctx context.Context, notes io.Writer) (string, error) {
	switch runtime.GOOS {
	case "windows":
		return t.name, t.installTask(ctx)
	case "darwin":
		return t.name, t.installLaunchd(ctx)
	}
	return t.name + ".timer", t.installSystemd(ctx, notes)
}

func run(ctx context.Context, program string, args ...string) error {
	if out, err := exec.CommandContext(ctx, program, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s %s: %w: %s", program, strings.Join(args, " "), err, bytes.TrimSpace(out))
	}
	return nil
}

func writeDefinition(folder, name string, text []byte) error {
	if err := os.MkdirAll(folder, 0o755); err != nil {
		return err
	}
	return userfile.Output{Path: filepath.Join(folder, name), Kind: userfile.Own}.Write(text)
}

func (t timer) installSystemd(ctx context.Context, notes io.Writer) error {
	if _, err := os.Stat("/run/systemd/system"); err != nil { // sd_booted(3)
		return fmt.Errorf("systemd is not running; add this line with crontab -e: %s", t.cronLine())
	}

	folder := "/etc/systemd/system"
	scope := "--system"
	if os.Geteuid() != 0 {
		config, err := os.UserConfigDir()
		if err != nil {
			return err
		}
		folder = filepath.Join(config, "systemd", "user")
		scope = "--user"
		plaintext.Printf(notes, "Note: a user's timer runs only while that user is logged in, unless you run: loginctl enable-linger\n")
	}

	service, schedule := t.systemdUnits()
	if err := writeDefinition(folder, t.name+".service", service); err != nil {
		return err
	}
	if err := writeDefinition(folder, t.name+".timer", schedule); err != nil {
		return err
	}
	if err := run(ctx, "systemctl", scope, "daemon-reload"); err != nil {
		return err
	}
	return run(ctx, "systemctl", scope, "enable", "--now", t.name+".timer")
}

// cronLine follows crontab(5), in which a percent sign would end the command.
func (t timer) cronLine() string {
	var words []string
	for _, word := range t.line {
		words = append(words, plaintext.ShellQuote(word))
	}
	command := fmt.Sprintf("cd %s && %s >/dev/null", plaintext.ShellQuote(t.folder), strings.Join(words, " "))

	minutes := fmt.Sprintf("*/%d", t.every/time.Minute)
	if t.every == time.Hour {
		minutes = strconv.Itoa(time.Now().Minute()) // so that not all hosts ask at the full hour
	}
	return minutes + " * * * * " + strings.ReplaceAll(command, "%", `\%`)
}

// systemdQuoting follows systemd.syntax(7), "Quoting", and systemd.service(5), "Command lines".
var systemdQuoting = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`, "\r", `\r`, "%", "%%", "$", "$$")

func (t timer) systemdUnits() (service, schedule []byte) {
	var words []string
	for _, word := range t.line {
		words = append(words, `"`+systemdQuoting.Replace(word)+`"`)
	}

	service = fmt.Appendf(nil, `[Unit]
Description=Renew a certificate with Chancery

[Service]
Type=oneshot
TimeoutStartSec=10min
WorkingDirectory=-%s
ExecStart=%s
`, strings.NewReplacer("%", "%%", "\n", " ").Replace(t.folder), strings.Join(words, " "))

	schedule = fmt.Appendf(nil, `[Unit]
Description=Renew a certificate with Chancery

[Timer]
OnActiveSec=1min
OnUnitInactiveSec=%d
RandomizedDelaySec=%d

[Install]
WantedBy=timers.target
`, t.every/time.Second, t.every/time.Second/10)
	return service, schedule
}

// installLaunchd follows launchctl(1) and launchd.plist(5).
func (t timer) installLaunchd(ctx context.Context) error {
	folder := "/Library/LaunchDaemons"
	domain := "system"
	if uid := os.Geteuid(); uid != 0 {
		home, err := os.UserHomeDir()
		if err != nil {
			return err
		}
		folder = filepath.Join(home, "Library", "LaunchAgents")
		domain = fmt.Sprintf("gui/%d", uid)
	}

	if err := writeDefinition(folder, t.name+".plist", t.propertyList()); err != nil {
		return err
	}
	_ = run(ctx, "launchctl", "bootout", domain+"/"+t.name) // it fails unless an earlier timer is being replaced
	return run(ctx, "launchctl", "bootstrap", domain, filepath.Join(folder, t.name+".plist"))
}

func escapeXML(text string) string {
	var b strings.Builder
	_ = xml.EscapeText(&b, []byte(text)) // a builder cannot fail
	return b.String()
}

func (t timer) propertyList() []byte {
	var arguments strings.Builder
	for _, word := range t.line {
		arguments.WriteString("    <string>" + escapeXML(word) + "</string>\n")
	}

	return fmt.Appendf(nil, `<?xml version="1.0" encoding="UTF-8"?>
<plist version="1.0">
<dict>
  <key>Label</key><string>%s</string>
  <key>WorkingDirectory</key><string>%s</string>
  <key>RunAtLoad</key><true/>
  <key>StartInterval</key><integer>%d</integer>
  <key>ProgramArguments</key>
  <array>
%s  </array>
</dict>
</plist>
`, t.name, escapeXML(t.folder), t.every/time.Second, &arguments)
}

// installTask passes the task as XML, because the flag /tr of schtasks takes at most 262 characters (Windows commands, "schtasks create").
func (t timer) installTask(ctx context.Context) error {
	text, err := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().Bytes(t.taskXML())
	if err != nil {
		return err
	}

	folder, err := os.MkdirTemp("", "chancery-task-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(folder)
	if err := writeDefinition(folder, "task.xml", text); err != nil {
		return err
	}

	if err := run(ctx, "schtasks", "/create", "/f", "/tn", t.name, "/xml", filepath.Join(folder, "task.xml")); err != nil {
		return fmt.Errorf("%w; run the command as administrator", err)
	}
	return nil
}

// beforeQuote matches the backslashes that must be doubled in a quoted argument (Microsoft C, "Parsing C command-line arguments").
var beforeQuote = regexp.MustCompile(`(\\*)("|$)`)

func quoteForWindows(word string) string {
	escaped := beforeQuote.ReplaceAllStringFunc(word, func(found string) string {
		backslashes, isQuote := strings.CutSuffix(found, `"`)
		if isQuote {
			return backslashes + backslashes + `\"`
		}
		return backslashes + backslashes
	})
	return `"` + escaped + `"`
}

// taskXML follows the Task Scheduler Schema. S-1-5-18 is the local system.
func (t timer) taskXML() []byte {
	var arguments []string
	for _, word := range t.line[1:] {
		arguments = append(arguments, quoteForWindows(word))
	}

	return fmt.Appendf(nil, `<?xml version="1.0" encoding="UTF-16"?>
<Task version="1.2" xmlns="http://schemas.microsoft.com/windows/2004/02/mit/task">
  <Triggers>
    <TimeTrigger>
      <Repetition><Interval>PT%dM</Interval></Repetition>
      <StartBoundary>%s</StartBoundary>
    </TimeTrigger>
  </Triggers>
  <Principals>
    <Principal id="System"><UserId>S-1-5-18</UserId></Principal>
  </Principals>
  <Settings>
    <DisallowStartIfOnBatteries>false</DisallowStartIfOnBatteries>
    <StartWhenAvailable>true</StartWhenAvailable>
    <ExecutionTimeLimit>PT10M</ExecutionTimeLimit>
  </Settings>
  <Actions Context="System">
    <Exec><Command>%s</Command><Arguments>%s</Arguments><WorkingDirectory>%s</WorkingDirectory></Exec>
  </Actions>
</Task>
`, t.every/time.Minute, time.Now().UTC().Format(time.RFC3339), escapeXML(t.line[0]), escapeXML(strings.Join(arguments, " ")),
		escapeXML(t.folder))
}
