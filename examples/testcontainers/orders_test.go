package orders

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/testcontainers/testcontainers-go"
	"github.com/testcontainers/testcontainers-go/wait"
	"github.com/twmb/franz-go/pkg/kgo"
)

func startBroker(t *testing.T) string {
	broker, err := testcontainers.Run(t.Context(), "seedlog",
		testcontainers.WithCmd("dev", "--insecure", "--topic", "orders:6"),
		testcontainers.WithExposedPorts("8400/tcp"),
		testcontainers.WithWaitStrategy(wait.ForLog("seedlog is ready")))
	testcontainers.CleanupContainer(t, broker)
	require.NoError(t, err)

	address, err := broker.PortEndpoint(t.Context(), "8400/tcp", "")
	require.NoError(t, err)
	exitCode, _, err := broker.Exec(t.Context(), []string{"/seedlog", "dev", "advertise", address})
	require.NoError(t, err)
	require.Zero(t, exitCode)
	return address
}

func TestWritesAnOrder(t *testing.T) {
	client, err := kgo.NewClient(kgo.SeedBrokers(startBroker(t)))
	require.NoError(t, err)
	defer client.Close()

	order := &kgo.Record{Topic: "orders", Value: []byte("paid")}
	require.NoError(t, client.ProduceSync(t.Context(), order).FirstErr())
}
