// Package allocation decides which members of a cluster hold which pins. The result
// depends only on the members' records, the policy and the pin, so every peer computes
// the same holders. Whether a member is online does not matter, so a network partition
// moves no data.
//
// The method is weighted rendezvous hashing. For each pin, each member gets a score: a
// random number, derived from a hash of the pin and the member, divided by the member's
// weight. The members with the lowest scores hold the pin. The weights are computed once
// for a set of members and a number of copies, so that each member gets its share of the
// data. The weights differ from the capacities, because small members would otherwise get
// too much data as soon as there is more than one copy. If there are enough failure
// domains, such as households or regions, each gets at most one copy. Mirrors and the off-site copy
// are appended to the result of this draw, and never change it.
//
// When a member leaves, only its own pins move. When it returns, it gets them again.
//
// All CPUs get the same result, because each floating-point product is rounded
// explicitly.
//
// Sources: B. Rosén, Asymptotic theory for order sampling, J. Stat. Planning and
// Inference 62 (1997); N. Aires, Algorithms to find exact inclusion probabilities for
// conditional Poisson sampling and Pareto πps sampling designs, Methodology and
// Computing in Applied Probability 1 (1999).
//
// Other modules must not rely on this package. Its results are frozen, but its Go names can change with any version.
package allocation
