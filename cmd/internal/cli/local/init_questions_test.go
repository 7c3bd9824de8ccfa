package local

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"chancery/cmd/internal/install"
	"chancery/test/kit/expect"
)

// interviewed answers the questions of chancery init from flags and typed lines. It also returns what was asked.
func interviewed(t *testing.T, in *initCA, flags string, typed ...string) (plan install.Plan, asked string, err error) {
	t.Helper()

	var prompts strings.Builder
	c := &cobra.Command{}
	in.flags(c)
	c.SetContext(t.Context())
	c.SetIn(strings.NewReader(strings.Join(append(typed, ""), "\r\n")))
	c.SetErr(&prompts)
	expect.ErrorIs(t, "parsing the flags", c.ParseFlags(strings.Fields(flags)), nil)

	questions := in.questions(&plan)
	iv, err := newInterview(c, questions, len(typed) > 0)
	if err == nil {
		err = iv.answer(questions)
	}
	return plan, prompts.String(), err
}

const completeFlags = "--organization Lab --host ca.lab.internal --hsm softhsm --backup-to /mnt --administrator ada "

func TestInitAsksAgainAfterAMistake(t *testing.T) {
	var in initCA
	plan, asked, err := interviewed(t, &in, "--organization Lab",
		"http://ca", "https://CA.lab.internal/", "", "acme; Signing", "", "SoftHSM", "", "", "ada",
		"alice, bob", "alice, bob, ada", "alice, bob, carol", "maybe", "Y", "", "", install.PackagedBackups)
	expect.ErrorIs(t, "the interview", err, nil)

	expect.Lacks(t, "the questions", asked, "organization")
	for _, want := range []string{"not a host name", "[lab.internal]", "at least 3 officers", "same name or key twice", "yes or no"} {
		expect.Contains(t, "the questions", asked, want)
	}

	expect.Equal(t, "the domains", in.domains, []string{"lab.internal"})
	expect.Equal(t, "the officers", in.officers, []string{"alice", "bob", "carol"})
	expect.Equal(t, "the features", plan.Features.String(), "[acme, signing]")
	expect.Equal(t, "the tokens", len(plan.Tokens()), 3)
	expect.Equal(t, "whether the SO PINs are split", plan.SplitSOPINs, true)
	expect.Equal(t, "the backups", plan.Backup.Folder, install.PackagedBackups)
}

func TestInitEndsWhenTheInputDoes(t *testing.T) {
	_, _, err := interviewed(t, &initCA{}, "", "Lab")
	expect.ErrorIs(t, "the interview", err, errNotConfirmed)
}

func TestUnattendedInitAsksNothing(t *testing.T) {
	plan, asked, err := interviewed(t, &initCA{}, completeFlags+"--officer alice --officer bob --officer carol", "unread")
	expect.ErrorIs(t, "the interview", err, nil)
	expect.Equal(t, "the questions", asked, "")
	expect.Equal(t, "the features", plan.Features.String(), "[]")

	for flags, want := range map[string]string{
		"--host ca.lab": "give --organization, --hsm, --administrator, --officer, --backup-to",
		completeFlags + "--officer alice --officer bob":                    "--officer: name at least 3 officers",
		completeFlags + "--officer a,b,c --quorum 3":                       "--officer: name at least 4 officers",
		completeFlags + "--officer a,b,../c":                               "cannot name a key file",
		completeFlags + "--officer a,b,c --domain com":                     "--domain: com is shared",
		completeFlags + "--officer a,b,c --features acme,scep":             `--features: "scep" is not a feature`,
		completeFlags + "--officer a,b,c --database mysql://db/ca":         "--database: write sqlite",
		completeFlags + "--officer a,b,c --role dave=registration-officer": "with the NAME of an --officer",
		completeFlags + "--officer a,b,c --offline-hsm /opt/libvendor.so":  "--offline-hsm: ",
	} {
		_, _, err := interviewed(t, &initCA{}, flags)
		expect.Error(t, "init "+flags, err, want)
	}
}
