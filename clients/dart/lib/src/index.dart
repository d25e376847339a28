import 'dart:convert';

import 'exceptions.dart';
import 'store.dart';

/// Lists the topics that have stored messages, as a store cannot list its keys.
final class Index {
  Index(this._store, this._key) {
    restored = _store.read(_key).then((stored) {
      _isRead = stored is! StoreException;
      if (stored is! Map<String, Object?>) return;
      for (final MapEntry(key: topic, value: params) in stored.entries) {
        if (params is Map<String, Object?>) topics[topic] = jsonEncode(params);
      }
    });
  }

  final JsonStore _store;
  final String _key;

  /// The parameters of each topic's join, as JSON.
  final topics = <String, String>{};
  late final Future<void> restored;

  bool _isRead = false;
  bool _hasFailed = false;

  /// Adds a topic with the JSON [params], or removes it if they are `null`.
  Future<void> put(String topic, String? params) async {
    final before = topics.remove(topic);
    if (params != null) topics[topic] = _withoutTokens(params);
    if (!_isRead || (topics[topic] == before && !_hasFailed)) return;
    await _store.schedule(_key, () async {
      final json = topics.map((key, value) => MapEntry(key, jsonDecode(value)));
      _hasFailed = await _store.put(_key, json.isEmpty ? null : json) != null;
    });
  }

  static String _withoutTokens(String params) => jsonEncode(
    jsonDecode(params) as Map<String, Object?>
      ..remove('token')
      ..remove('access_token'),
  );
}
