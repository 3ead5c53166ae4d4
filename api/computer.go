package api

import "github.com/pinfold/pinfold/pinset"

// The endpoints that change how the program runs on its computer. Those that open a port or
// install a service work only through the unix socket, which the web page also uses.
var (
	GetPhoneAccess = Endpoint[None, PhoneAccess]{Method: "GET", Path: "/computer/phone", Scope: pinset.ScopeAdmin, BeforePinset: true,
		Doc: "Show whether other devices can open the web page."}
	SetPhoneAccess = Endpoint[Switch, None]{Method: "POST", Path: "/computer/phone", Scope: pinset.ScopeAdmin, BeforePinset: true,
		Doc: "Let other devices open the web pages of all clusters of this computer, or stop that and log them out. It sets web.listen. Only the unix socket can switch it on."}
	GetAutostart = Endpoint[None, Autostart]{Method: "GET", Path: "/computer/autostart", Scope: pinset.ScopeAdmin, BeforePinset: true,
		Doc: "Show whether the system starts the program after a restart of the computer."}
	EnableAutostart = Endpoint[None, None]{Method: "POST", Path: "/computer/autostart", Scope: pinset.ScopeAdmin, BeforePinset: true,
		Doc: "Install a service that starts the program after a restart of the computer. Only through the unix socket."}
	StopProgram = Endpoint[None, None]{Method: "POST", Path: "/computer/stop", Scope: pinset.ScopeAdmin, BeforePinset: true,
		Doc: "Stop all clusters of this computer. Only through the unix socket."}
)

// Switch turns something on or off.
type Switch struct {
	On bool `query:"on"` // true turns it on, and false turns it off
}

// PhoneAccess says how phones and other computers reach the web page.
type PhoneAccess struct {
	Address     string `json:"address,omitempty"`     // URL of the page; empty if only this computer can open it
	Fingerprint string `json:"fingerprint,omitempty"` // SHA-256 of the TLS certificate, in hexadecimal digits
}

// Autostart says whether the system starts the program by itself.
type Autostart struct {
	Enabled  bool   `json:"enabled"`
	Possible bool   `json:"possible"` // EnableAutostart may work
	Text     string `json:"text"`     // sentences that say when it starts, or why it cannot
}
