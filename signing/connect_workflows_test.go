package signing

import (
	"testing"

	"chancery/feature/connect"
	"chancery/test/fake/fakeclients"
	"chancery/test/kit/expect"
)

func TestWorkflowPinsTheServersClient(t *testing.T) {
	site := connect.Site{URL: "https://ca.example/", Clients: fakeclients.New(t)}
	client, _ := site.Clients.ForCI()

	for _, system := range ciSystems {
		workflow := system.workflow(site, connect.Options{Name: "app", Key: "release"})
		expect.Equal(t, "NeedsClients", workflow.NeedsClients, false)
		expect.Contains(t, "the workflow", workflow.Lines, "CLIENT_URL: https://ca.example/downloads/"+fakeclients.Linux+"\n")
		expect.Contains(t, "the workflow", workflow.Lines, `CLIENT_SHA256: "`+client.SHA256+`"`)
		expect.Lacks(t, "the workflow", workflow.Lines, "timestamp")
		expect.Lacks(t, "the workflow", workflow.Lines, "--upload")
		expect.Lacks(t, "the workflow", workflow.Lines, "${{")

		options := connect.Options{Name: "app", Key: "release", Approval: true, NoTimestamps: true}
		expect.Contains(t, "the workflow with approval", system.workflow(site, options).Lines, "--wait --no-timestamp --upload")
	}
}

func TestWorkflowWithoutClientsUsesVariables(t *testing.T) {
	for _, system := range ciSystems {
		workflow := system.workflow(connect.Site{URL: "https://ca.example"}, connect.Options{Name: "app", Key: "release"})
		expect.Equal(t, "NeedsClients", workflow.NeedsClients, true)
		expect.Contains(t, "the workflow", workflow.Lines, "CHANCERY_CLIENT_URL")
	}
}
