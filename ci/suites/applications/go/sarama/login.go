package main

import (
	"github.com/IBM/sarama"
	"github.com/xdg-go/scram"

	. "applications/driver"
)

var hashes = map[string]scram.HashGeneratorFcn{"SCRAM-SHA-256": scram.SHA256, "SCRAM-SHA-512": scram.SHA512}

// newConfig returns the default settings, and those for the login if there is one.
func newConfig() *sarama.Config {
	config := sarama.NewConfig()
	login := LoginFromEnvironment()
	if login == nil {
		return config
	}

	config.Net.TLS.Enable = true
	config.Net.TLS.Config = login.TLS
	config.Net.SASL.Enable = true
	config.Net.SASL.Mechanism = sarama.SASLMechanism(login.Mechanism)
	config.Net.SASL.User = login.User
	config.Net.SASL.Password = login.Password
	config.Net.SASL.SCRAMClientGeneratorFunc = func() sarama.SCRAMClient {
		return &scramClient{hash: hashes[login.Mechanism]}
	}
	return config
}

// Sarama leaves SCRAM to the application. Its own example uses the same package.
type scramClient struct {
	*scram.ClientConversation
	hash scram.HashGeneratorFcn
}

func (client *scramClient) Begin(user, password, authorizationID string) error {
	client.ClientConversation = Must(client.hash.NewClient(user, password, authorizationID)).NewConversation()
	return nil
}
