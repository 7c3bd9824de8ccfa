package renew

import (
	"bytes"
	"encoding/xml"
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"time"

	"chancery/internal/exit"
	"chancery/test/kit/expect"
)

var awkward = timer{
	name: "n", every: time.Hour, folder: "/srv/100%",
	line: []string{"/bin/chancery", `C:\my certs\`, "kill $PID & echo \"100%\" <a>\nb"},
}

func TestArgumentsStayText(t *testing.T) {
	service, _ := awkward.systemdUnits()
	expect.Contains(t, "the service", string(service),
		`ExecStart="/bin/chancery" "C:\\my certs\\" "kill $$PID & echo \"100%%\" <a>\nb"`+"\n")

	expect.Contains(t, "the service", string(service), "WorkingDirectory=/srv/100%%\n")
	expect.Contains(t, "the line for cron", awkward.cronLine(), ` * * * * cd '/srv/100\%' && /bin/chancery `)

	var plist struct {
		Arguments []string `xml:"dict>array>string"`
	}
	expect.ErrorIs(t, "reading the property list", xml.Unmarshal(awkward.propertyList(), &plist), nil)
	expect.Equal(t, "the arguments for launchd", plist.Arguments, awkward.line)

	var task struct {
		Arguments string `xml:"Actions>Exec>Arguments"`
	}
	_, body, _ := bytes.Cut(awkward.taskXML(), []byte("\n")) // the text is not yet in the encoding that it declares
	expect.ErrorIs(t, "reading the task", xml.Unmarshal(body, &task), nil)
	expect.Equal(t, "the task's arguments", task.Arguments, `"C:\my certs\\" "kill $PID & echo \"100%\" <a>`+"\nb\"")
}

func TestTimerFitsTheLifetime(t *testing.T) {
	for lifetime, want := range map[time.Duration]time.Duration{
		5 * time.Minute: time.Minute, time.Hour: 6 * time.Minute, 90 * 24 * time.Hour: time.Hour,
	} {
		expect.Equal(t, "the interval for "+lifetime.String(), newTimer("/www.pem", nil, "/", lifetime).every, want)
	}
}

func TestFilesOfOneNameHaveDifferentTimers(t *testing.T) {
	a := newTimer("/a/my www.pem", nil, "/", time.Hour).name
	expect.Contains(t, "the name", a, "chancery-renew-my-www-")
	expect.Equal(t, "the names are the same", a == newTimer("/b/my www.pem", nil, "/", time.Hour).name, false)
}

func TestTimerOfRootRefusesAProgramOfAnotherUser(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can become another user")
	}

	program := filepath.Join(t.TempDir(), "chancery")
	expect.ErrorIs(t, "writing the program", errors.Join(os.WriteFile(program, nil, 0o755), os.Chown(program, 1, 1)), nil)
	expect.Error(t, "checkProgram", checkProgram(program), program+" belongs to another user")
	expect.ErrorIs(t, "checkProgram of the system's shell", checkProgram("/bin/sh"), nil)
}

func TestTrialHasOnlyWhatTheTimerHas(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("elsewhere the trial is a job of the system's scheduler")
	}

	folder := t.TempDir()
	t.Setenv("PATH", "/usr/bin:relative:/usr/bin")
	t.Setenv("HTTPS_PROXY", "http://proxy.example:3128")
	t.Setenv("https_proxy", "http://user:secret@proxy.example:3128")
	t.Setenv("OF_THE_CALLER", "yes")

	script := `echo "$PWD $PATH $HTTPS_PROXY [$https_proxy$OF_THE_CALLER] $1" >&2; exit 4`
	line, workingFolder := surroundings("linux", []string{"/bin/sh", "-c", script, "sh"}, folder+"/www.pem")

	var said bytes.Buffer
	err := newTimer("/www.pem", line, workingFolder, time.Hour).try(t.Context(), &said)
	expect.Equal(t, "the trial's surroundings", said.String(), folder+" /usr/bin http://proxy.example:3128 [] --force\n")
	expect.Equal(t, "the exit code", exit.Code(err), 4)
}

func TestTimerOfRootSearchesNoFolderOfAnotherUser(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can become another user")
	}

	folder := t.TempDir()
	expect.ErrorIs(t, "Chown", os.Chown(folder, 1, 1), nil)
	t.Setenv("PATH", folder+":/usr/bin")
	expect.Equal(t, "the first variable", environment()[0], "PATH=/usr/bin")
}

func TestWindowsTaskRunsInTheProtectedFolderOfItsProgram(t *testing.T) {
	_, folder := surroundings("windows", []string{"/Program Files/Chancery/chancery.exe"}, "/certificates/www.pem")
	expect.Equal(t, "the working folder", filepath.ToSlash(folder), "/Program Files/Chancery")
}
