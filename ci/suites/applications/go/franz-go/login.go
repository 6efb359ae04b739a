package main

import (
	"os"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	. "applications/driver"
)

func loginOptions() []kgo.Opt {
	login := LoginFromEnvironment()
	if login == nil {
		return nil
	}

	mechanisms := map[string]sasl.Mechanism{
		"PLAIN":         plain.Auth{User: login.User, Pass: login.Password}.AsMechanism(),
		"SCRAM-SHA-256": scram.Auth{User: login.User, Pass: login.Password}.AsSha256Mechanism(),
		"SCRAM-SHA-512": scram.Auth{User: login.User, Pass: login.Password}.AsSha512Mechanism(),
	}
	// The library repeats some failed logins, and reports them only to its logger.
	logger := kgo.BasicLogger(os.Stderr, kgo.LogLevelWarn, nil)
	return []kgo.Opt{kgo.DialTLSConfig(login.TLS), kgo.SASL(mechanisms[login.Mechanism]), kgo.WithLogger(logger)}
}
