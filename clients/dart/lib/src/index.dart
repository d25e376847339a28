import 'dart:convert';

import 'exceptions.dart';
import 'store.dart';

/// Lists the topics that have stored messages, as a store cannot list its keys.
final class Index {
  Index(this._store, this._key);

  final JsonStore _store;
  final String _key;

  /// The parameters of each topic's join, as JSON.
  final topics = <String, String>{};

  Future<StoreException?>? _reading;
  StoreException? _writeError;

  /// Fills [topics] once, or returns the error, so that the next call reads.
  Future<StoreException?> read() => _reading ??= _read();

  /// Adds a topic with the JSON [params], or removes it if they are `null`.
  ///
  /// Returns the error if the store lacks the change.
  Future<StoreException?> put(String topic, String? params) async {
    if (await read() case final error?) return error;
    final before = topics.remove(topic);
    if (params != null) topics[topic] = _withoutTokens(params);
    if (topics[topic] == before && _writeError == null) return null;
    await _store.schedule(_key, () async {
      final json = topics.map((key, value) => MapEntry(key, jsonDecode(value)));
      _writeError = await _store.put(_key, json.isEmpty ? null : json);
    });
    return _writeError;
  }

  Future<StoreException?> _read() async {
    final stored = await _store.read(_key);
    // A closed store reads nothing, which must not pass for an empty list.
    if (!_store.isOpen) {
      return StoreException(StateError('The store is closed'));
    }
    if (stored is StoreException) {
      _reading = null;
      return stored;
    }
    if (stored is! Map<String, Object?>) return null;
    for (final MapEntry(key: topic, value: params) in stored.entries) {
      if (params is Map<String, Object?>) topics[topic] = jsonEncode(params);
    }
    return null;
  }

  static String _withoutTokens(String params) => jsonEncode(
    jsonDecode(params) as Map<String, Object?>
      ..remove('token')
      ..remove('access_token'),
  );
}
