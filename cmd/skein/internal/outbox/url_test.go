package outbox

import "testing"

func TestTLSParametersOfOtherClientsKeepTheirMeaning(t *testing.T) {
	for query, want := range map[string]string{
		"ssl=true":                            "sslmode=require",
		"ssl=verify-full":                     "sslmode=verify-full",
		"ssl=false&max=1":                     "max=1&sslmode=disable",
		"ssl=true&sslmode=verify-ca":          "sslmode=verify-ca",
		"sslmode=no-verify":                   "sslmode=require",
		"sslmode=require&sslaccept=strict":    "sslaccept=strict&sslmode=verify-full",
		"user=ada@server&sslmode=verify-full": "user=ada@server&sslmode=verify-full",
	} {
		got, err := libpqForm("postgresql+asyncpg://db/app?" + query)
		if err != nil || got != "postgres://db/app?"+want {
			t.Errorf("%s: got %q and %v, want %s", query, got, err, want)
		}
	}
}
