import 'dart:async';
import 'dart:convert';

import 'platform/platform.dart';
import 'tokens.dart';

/// A place for strings that survive the end of the app.
///
/// A client keeps its unsent messages and cursors there, and never a token.
/// Only one client may use a store at a time.
abstract interface class Store {
  /// Creates a store with one file for each key in [directory].
  ///
  /// The directory is created with the first write. Throws an
  /// [UnsupportedError] on the web.
  factory Store.file(String directory) => fileStore(directory);

  /// Creates a store in `sessionStorage`, which survives a reload of the tab.
  ///
  /// With [local], it uses `localStorage`, which also survives the tab. Set
  /// that only if the app runs in one tab at a time, because tabs overwrite
  /// each other's messages. Throws an [UnsupportedError] outside the web.
  factory Store.browser({bool local = false}) => browserStore(local: local);

  /// Returns the value of [key], or `null` if there is none.
  ///
  /// If this throws for the messages of a channel, or takes 10 seconds, the
  /// channel continues without the store, and leaves them there.
  Future<String?> read(String key);

  /// Replaces the value of [key] atomically. A `null` removes the key.
  ///
  /// The client never starts a write before the last one of the key has ended.
  Future<void> write(String key, String? value);
}

/// JSON values in a [Store], whose errors go to the app.
final class JsonStore {
  JsonStore(this._store, this._report);

  /// The result of a read that has failed. The store may still have a value.
  static final unread = Object();

  final void Function(Object error, StackTrace stackTrace) _report;
  final _pending = <String, Object? Function()>{};
  final _writing = <String, Future<void>>{};
  Store? _store;

  /// Returns `null` if the value is missing or damaged, and [unread] after
  /// an error of the store.
  Future<Object?> read(String key) async {
    await _writing[key];
    String? text;
    try {
      text = await _store?.read('skein:$key');
      return jsonDecode(text ?? 'null');
    } on Object catch (error, stackTrace) {
      _report(error, stackTrace);
      return text == null ? unread : null;
    }
  }

  /// Writes the result of [value] soon. Writes that wait become one.
  void write(String key, Object? Function() value) {
    final store = _store;
    if (store == null) return;
    _pending[key] = value;
    _writing[key] ??= Future.microtask(() => _drain(store, key));
  }

  /// Finishes the writes, and ignores later ones.
  Future<void> close() async {
    _store = null;
    try {
      await Future.wait([..._writing.values]).timeout(patience);
    } on TimeoutException catch (_, stackTrace) {
      _pending.clear(); // They would replace the entries of the next client.
      _report(TimeoutException('A write has not ended', patience), stackTrace);
    }
  }

  Future<void> _drain(Store store, String key) async {
    while (_pending.containsKey(key)) {
      try {
        final value = _pending.remove(key)!();
        await store.write(
          'skein:$key',
          value == null ? null : jsonEncode(value),
        );
      } on Object catch (error, stackTrace) {
        _report(error, stackTrace);
      }
    }
    _writing.remove(key)?.ignore();
  }
}
