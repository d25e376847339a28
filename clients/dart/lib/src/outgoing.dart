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
  final Login login;
  final result = Completer<Object?>();
  late final int size = utf8.encode(json).length;

  /// Removes the message from its queue, and completes it with an error.
  final void Function(QueuedMessage message, SendException error) fail;

  /// The ref of the latest attempt.
  String? ref;

  @override
  Map<String, Object?> get payload => jsonDecode(json) as Map<String, Object?>;

  @override
  Future<Object?> get response => result.future;

  @override
  void cancel() => fail(this, const CanceledException());

  static String _randomKey() =>
      base64Url.encode([for (var i = 0; i < 18; i++) _random.nextInt(256)]);
}
