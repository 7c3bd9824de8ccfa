package machine

import (
	"slices"
	"time"

	"github.com/spf13/cobra"

	"chancery/admin"
	"chancery/cmd/internal/cli/approve"
	"chancery/cmd/internal/cli/command"
	"chancery/internal/api"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
)

func machineRenew() *cobra.Command {
	var g approve.Request
	var life time.Duration
	c := &cobra.Command{
		Use: "renew NAME|ID...", Short: "Ask the officers to extend the access of service accounts",
		Example: "  chancery service-account renew ci shop --for 8760h",
		Long: "The programs keep their credentials and roles, also if these have expired. The server asks for this automatically\n" +
			"in the last 30 days of a service account that is in use.",
		RunE: func(c *cobra.Command, args []string) error {
			if len(args) == 0 {
				return exit.Errorf(exit.Usage, "give at least one NAME or ID, as chancery service-account list shows them")
			}
			var list api.MachineList
			if err := g.API.Get(c.Context(), "/api/v1/machines", &list); err != nil {
				return err
			}
			p := admin.RenewMachinesParameters{Until: time.Now().UTC().Add(life).Truncate(time.Second)}
			for _, word := range args {
				at := slices.IndexFunc(list.Machines, func(m api.Machine) bool { return m.ID == word || m.Name == word }) // the newest
				if at < 0 {
					return exit.Errorf(exit.Failure, "there is no service account %s; chancery service-account "+
						"list shows all", plaintext.Visible(word))
				}
				m := list.Machines[at]
				p.Machines = append(p.Machines, admin.RenewedMachine{ID: m.ID, Name: m.Name, Owner: m.Owner, Roles: m.Roles})
			}
			return g.Run(c, admin.RenewMachines, p)
		},
	}
	g.Flags(c)
	c.Flags().DurationVar(&life, "for", 365*24*time.Hour, "how long the access lasts from now, at most 8784h")
	return command.Needs(c, admin.ReadMachines, admin.Propose, admin.ReadApprovals)
}
