package io.github.skeinmesh.client;

import okhttp3.Response;

/** Kotlin has to write {@code code()} for OkHttp 3 and {@code code} for later versions. Java has one spelling for all. */
final class Responses {
    private Responses() {}

    static int status(Response response) {
        return response.code();
    }
}
