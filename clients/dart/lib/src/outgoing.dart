import 'dart:async';
import 'dart:convert';
import 'dart:math';

import 'exceptions.dart';
import 'frame.dart';
import 'users.dart';

/// A message that the client repeats until it has a final reply.
abstract interface class Outgoing {
  /// The event of the message.
  String get event;

  /// A copy of the payload.
  Map<String, Object?> get payload;

  /// The key by which the server recognizes a repetition.
  String get key;

  /// The response of the reply `ok`, or else a [SendException].
  Future<Object?> get response;

  /// Completes when the end of the app can no longer lose the message.
  ///
  /// That is when the store has it, or when the reply is `ok`. Fails with a
  /// [StoreException] if the store fails, and with a [SendException] if the
  /// message is given up first.
  ///
  /// If you use this and not [response], a failure goes to `onError`.
  Future<void> get stored;

  /// Ends the attempts with a [CanceledException], unless there is a result.
  ///
  /// The message may still arrive.
  void cancel();
}

/// A message in the queue of a channel.
final class QueuedMessage implements Outgoing {
  /// Throws an [ArgumentError] for a message that no edge accepts.
  QueuedMessage(
    this.event,
    Map<String, Object?> payload, {
    required String? key,
    required this.login,
    required this.fail,
    required this.onError,
  }) : json = encodePayload(payload),
       key = key ?? _randomKey() {
    checkEvent(event);
    checkJson(key, 'key');
    if (this.key.isEmpty || utf8.encode(this.key).length > 128) {
      throw ArgumentError.value(key, 'key', 'Must have 1 to 128 bytes');
    }
  }

  static final _random = Random.secure();

  @override
  final String event;

  @override
  final String key;

  final String json;
  Login login;
  late final int size = utf8.encode(json).length;

  /// Removes the message from its queue, and completes it with an error.
  final void Function(QueuedMessage message, SendException error) fail;

  final void Function(Object error, StackTrace stackTrace) onError;

  /// The ref of the latest attempt.
  String? ref;

  /// The number of attempts that have failed.
  int failures = 0;

  /// Whether an `onRestore` has received the message.
  bool isAnnounced = false;

  final _result = Completer<Object?>();
  final _stored = Completer<void>()..future.ignore();
  bool _isAwaited = false;

  bool get hasResult => _result.isCompleted;

  bool get awaitsStore => !_stored.isCompleted;

  @override
  Map<String, Object?> get payload => jsonDecode(json) as Map<String, Object?>;

  @override
  Future<Object?> get response {
    _isAwaited = true;
    return _result.future;
  }

  @override
  late final Future<void> stored = _watchResult();

  @override
  void cancel() => fail(this, const CanceledException());

  void complete(Object? response) {
    _result.complete(response);
    settleStored(null);
  }

  void completeError(SendException error) {
    _result.completeError(error);
    settleStored(error);
  }

  /// Completes [stored]. Only the first call counts.
  void settleStored(Exception? error) {
    if (_stored.isCompleted) return;
    error == null ? _stored.complete() : _stored.completeError(error);
  }

  // An app that waits for the store does not listen to the result meanwhile,
  // so a failure would be an uncaught error.
  Future<void> _watchResult() {
    _result.future
        .then(
          (_) {},
          onError: (Object error, StackTrace stackTrace) {
            if (_isAwaited || error is ClientClosedException) return;
            onError(error, stackTrace);
          },
        )
        .ignore();
    return _stored.future;
  }

  static String _randomKey() =>
      base64Url.encode([for (var i = 0; i < 18; i++) _random.nextInt(256)]);
}
