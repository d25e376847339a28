package io.github.skeinmesh.client;

import okhttp3.Dns;
import okhttp3.OkHttpClient;
import okhttp3.Response;

/** Kotlin has to write {@code code()} for OkHttp 3 and {@code code} for later versions. Java has one spelling for all. */
final class OkHttpVersions {
    private OkHttpVersions() {}

    static Dns dns(OkHttpClient client) {
        return client.dns();
    }

    static int status(Response response) {
        return response.code();
    }
}
