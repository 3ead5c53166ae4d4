package pinset

import "slices"

// Question is something that a person must know before an act. Only the peer decides that one is
// due. A client shows its text, and names its code in the request if the answer is yes.
type Question struct {
	Code QuestionCode `json:"code"`
	Text string       `json:"text"` // what the act would do, as a sentence without its full stop

	// ScriptMayPass says that a client which has nobody to ask may answer with yes by itself.
	ScriptMayPass bool `json:"script_may_pass"`
}

// QuestionCode is the kind of a Question.
type QuestionCode string

// Unanswered returns the questions whose codes are not among those that were answered with yes.
func Unanswered(all []Question, yes []QuestionCode) []Question {
	return slices.DeleteFunc(slices.Clone(all), func(q Question) bool { return slices.Contains(yes, q.Code) })
}
