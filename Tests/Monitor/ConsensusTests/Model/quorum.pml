/* Agreement on EPOCHS epochs (1 or 2), in all orders in which messages can come, twice or never.
 *
 * Ballots are 1 to BALLOTS, each of a leader of its own, whose new values have the ballot's number. What was sent stays and can be
 * taken at any time. The value of epoch 1 says who decides epoch 2: 1 leaves member 0 alone, 2 all three, 3 member 2 alone. A
 * member writes and then sends, in one step: a crash between them is a message that is lost.
 *
 * Left out on purpose, each must break it: NO_COLLECT (a leader does not heed what was accepted), NO_PROMISE (promises are
 * forgotten), OLD_MEMBERS (the second leader does not heed a change of members).
 */
#ifndef BALLOTS
#define BALLOTS 3
#endif
#ifndef EPOCHS
#define EPOCHS 2
#endif
#define MEMBERS 3
#define AT(ballot, member) (((ballot) - 1) * MEMBERS + (member))
#define OF(ballot, epoch) (((ballot) - 1) * 2 + (epoch) - 1)
#define HAS(set, member) (((set) >> (member)) & 1)
#define COUNT(set) (HAS(set, 0) + HAS(set, 1) + HAS(set, 2))
#define MAJORITY(of, set) (COUNT((of) & (set)) * 2 > COUNT(set))

/* A member's disk: its promise, what it accepted for the epoch after the newest that it knows, and that. */
byte promised[MEMBERS], ballot[MEMBERS], value[MEMBERS], known[MEMBERS];
/* Who has promised a leader its ballot, and what they said. */
byte givers[BALLOTS + 1], saidBallot[BALLOTS * MEMBERS], saidValue[BALLOTS * MEMBERS], saidKnown[BALLOTS * MEMBERS];
/* What a leader knows to be decided, what it proposes for an epoch, and who has accepted it. */
byte leaderKnows[BALLOTS + 1], proposal[BALLOTS * 2], accepted[BALLOTS * 2];
byte chosen[3];

/* Who decides the epoch after those that a leader knows. */
#ifdef OLD_MEMBERS
#define HEEDS(b) (b != 2)
#else
#define HEEDS(b) true
#endif
#define DECIDING(b) \
    ((leaderKnows[b] == 1 && chosen[1] == 1 && HEEDS(b)) -> 1 : \
    ((leaderKnows[b] == 1 && chosen[1] == 3 && HEEDS(b)) -> 4 : 7))

#ifdef NO_PROMISE
#define PROMISE(m, b)
#else
#define PROMISE(m, b) promised[m] = b;
#endif

#define MEMBER(b, m) \
    :: d_step { b > promised[m] && !HAS(givers[b], m) -> PROMISE(m, b) \
        givers[b] = givers[b] | (1 << m); \
        saidBallot[AT(b, m)] = ballot[m]; saidValue[AT(b, m)] = value[m]; saidKnown[AT(b, m)] = known[m] } \
    :: d_step { known[m] < EPOCHS && b >= promised[m] && proposal[OF(b, known[m] + 1)] != 0 \
            && !HAS(accepted[OF(b, known[m] + 1)], m) -> \
        promised[m] = b; ballot[m] = b; value[m] = proposal[OF(b, known[m] + 1)]; \
        accepted[OF(b, known[m] + 1)] = accepted[OF(b, known[m] + 1)] | (1 << m) }

#define LEARNS(m) \
    :: d_step { known[m] < EPOCHS && chosen[known[m] + 1] != 0 -> known[m] = known[m] + 1; ballot[m] = 0; value[m] = 0 }

/* The newest that those who promised had accepted for the epoch; the leader's own value when there is none. */
#ifdef NO_COLLECT
#define HEAR(b, m)
#else
#define HEAR(b, m) \
    if :: HAS(givers[b], m) && saidKnown[AT(b, m)] == leaderKnows[b] && saidBallot[AT(b, m)] > best -> \
        best = saidBallot[AT(b, m)]; found = saidValue[AT(b, m)] :: else fi;
#endif
#define KNOWS_ALL(b, m) (!HAS(givers[b], m) || saidKnown[AT(b, m)] <= leaderKnows[b])

#define LEADER(b) \
    :: d_step { leaderKnows[b] < EPOCHS && proposal[OF(b, leaderKnows[b] + 1)] == 0 && MAJORITY(givers[b], DECIDING(b)) \
            && KNOWS_ALL(b, 0) && KNOWS_ALL(b, 1) && KNOWS_ALL(b, 2) -> \
        best = 0; found = b; HEAR(b, 0) HEAR(b, 1) HEAR(b, 2) \
        proposal[OF(b, leaderKnows[b] + 1)] = found; best = 0; found = 0 } \
    :: d_step { leaderKnows[b] < EPOCHS && proposal[OF(b, leaderKnows[b] + 1)] != 0 \
            && MAJORITY(accepted[OF(b, leaderKnows[b] + 1)], DECIDING(b)) -> \
        found = proposal[OF(b, leaderKnows[b] + 1)]; leaderKnows[b] = leaderKnows[b] + 1; \
        assert(chosen[leaderKnows[b]] == 0 || chosen[leaderKnows[b]] == found); \
        chosen[leaderKnows[b]] = found; found = 0 } \
    :: d_step { leaderKnows[b] < EPOCHS && chosen[leaderKnows[b] + 1] != 0 -> leaderKnows[b] = leaderKnows[b] + 1 }

#define ALL(b) MEMBER(b, 0) MEMBER(b, 1) MEMBER(b, 2) LEADER(b)

active proctype quorum() {
    byte best, found;
end:
    do
    ALL(1)
    ALL(2)
#if BALLOTS > 2
    ALL(3)
#endif
    LEARNS(0) LEARNS(1) LEARNS(2)
    od
}
