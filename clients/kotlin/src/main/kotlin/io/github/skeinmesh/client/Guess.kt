package io.github.skeinmesh.client

/**
 * What the tokens of a login suggest about its user. This stands in for edges before 0.6.0, which neither name nor
 * check the user, and for edges that cannot be reached.
 *
 * @property fingerprint is that of the latest token, and empty without tokens.
 */
internal class Guess(var fingerprint: String? = null) {
    /** The claim `sub` of the first token that had one. */
    var subject: String? = null
        private set
    private var hasNamedExpected = false

    /** Notes a token, and returns whether it may be that of the same user. */
    fun accepts(token: Token?, expected: String?): Boolean {
        fingerprint = token?.fingerprint.orEmpty()
        val claims = token?.claims ?: return true
        // Only the server knows which claim names the user, if any does.
        val namesExpected = expected != null && claims.values.any { it.text == expected }
        hasNamedExpected = hasNamedExpected || namesExpected
        if (hasNamedExpected) return namesExpected
        val sub = claims["sub"].text
        subject = subject ?: sub
        return sub == subject || (sub == null && expected == null)
    }
}
